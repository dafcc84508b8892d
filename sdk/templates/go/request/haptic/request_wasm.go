package haptic

// This file binds the world `request-response` of haptic:plugin@1.2.0.

import (
	"errors"
	"unsafe"
)

// The cases of a decision.
const decisionContinue, decisionRespond = 0, 1

// requestWords is the size of a request, which the host passes in memory.
const requestWords = 20

// responseWords is the size of a response-head.
const responseWords = 17

//go:wasmimport haptic:plugin/secrets@1.2.0 get
func hostSecret(name, nameLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/http@1.2.0 send
func hostSend(method, methodLength, url, urlLength, headers, headerCount, body, bodyLength uint32, result unsafe.Pointer)

// useHostClocks is provided by `haptic plugin build`. It must be off whenever the host may allocate, because the
// garbage collector reads the clocks, and the host cannot be called then.
//
//go:wasmimport wasi_snapshot_preview1 use_host_clocks
func useHostClocks(isOn bool) (wasOn bool)

// hostResult is global for the same reason as [returned].
var hostResult [6]uint32

//go:wasmexport haptic:plugin/request-handler@1.2.0#configure
func configureRequestHandler(config, configLength, settings, settingsLength uint32) uint32 {
	useHostClocks(true)
	defer useHostClocks(false)
	return lendOutcome(configureHandler(take(config, configLength), take(settings, settingsLength)))
}

//go:wasmexport haptic:plugin/request-handler@1.2.0#handle
func handle(request uint32) uint32 {
	useHostClocks(true)
	defer useHostClocks(false)
	// One instance serves many calls, and the host has read the previous result.
	lent = nil
	return lendDecision(decide(takeRequest(request), nil))
}

//go:wasmexport haptic:plugin/response-handler@1.2.0#is-enabled
func hasResponsePhase() bool {
	_, hasPhase := requestHandler.plugin.(ResponseHandler)
	return hasPhase
}

//go:wasmexport haptic:plugin/response-handler@1.2.0#handle-response
func handleResponse(address uint32) uint32 {
	useHostClocks(true)
	defer useHostClocks(false)
	lent = nil
	words := takeWords(address, responseWords)
	text := func(index int) string { return takeString(words[index], words[index+1]) }
	head := ResponseHead{Status: uint16(words[0]), Headers: takeHeaders(words[1], words[2]), Context: take(words[3], words[4])}
	request := Request{Method: text(5), Scheme: text(7), Authority: text(9), Target: text(11), Client: text(13), Route: text(15)}
	return lendDecision(decide(request, &head))
}

func lendDecision(edits Continue, response *Response, err error) uint32 {
	switch {
	case err != nil:
		address, length := lendString(err.Error())
		return lendWords(resultError, address, length, 0, 0, 0, 0)
	case response != nil:
		headers, count := lendHeaders(response.Headers)
		body, length := lendBytes(response.Body)
		return lendWords(resultOK, decisionRespond, uint32(response.Status), headers, count, body, length)
	}
	return lendWords(
		resultOK, decisionContinue,
		lendEdits(edits.Request), uint32(len(edits.Request)),
		lendEdits(edits.Response), uint32(len(edits.Response)), 0,
	)
}

// Secret returns one value of a granted Secret. The name is NAME/KEY. No grant works in the constructor.
func Secret(name string) (value []byte, found bool) {
	defer release(len(lent))
	address, length := lendString(name)
	defer useHostClocks(useHostClocks(false))
	hostSecret(address, length, unsafe.Pointer(&hostResult))
	if uint8(hostResult[0]) == 0 {
		return nil, false
	}
	return take(hostResult[1], hostResult[2]), true
}

// Send sends a request to a granted URL, and waits for the whole response. Any status is a success, and redirects are
// not followed.
func Send(method, url string, headers Headers, body []byte) (Response, error) {
	defer release(len(lent))
	methodAddress, methodLength := lendString(method)
	urlAddress, urlLength := lendString(url)
	headersAddress, headerCount := lendHeaders(headers)
	bodyAddress, bodyLength := lendBytes(body)
	defer useHostClocks(useHostClocks(false))
	hostSend(
		methodAddress, methodLength, urlAddress, urlLength, headersAddress, headerCount, bodyAddress, bodyLength,
		unsafe.Pointer(&hostResult),
	)
	words := hostResult
	if uint8(words[0]) == resultError {
		return Response{}, errors.New(takeString(words[1], words[2]))
	}
	return Response{uint16(words[1]), takeHeaders(words[2], words[3]), take(words[4], words[5])}, nil
}

func takeRequest(address uint32) Request {
	words := takeWords(address, requestWords)
	text := func(index int) string { return takeString(words[index], words[index+1]) }
	request := Request{
		Method:       text(0),
		Scheme:       text(2),
		Authority:    text(4),
		Target:       text(6),
		Headers:      takeHeaders(words[8], words[9]),
		Client:       text(10),
		Route:        text(12),
		Body:         take(words[14], words[15]),
		BodyComplete: uint8(words[16]) != 0,
	}
	if uint8(words[17]) != 0 {
		request.Claims = take(words[18], words[19])
	}
	return request
}

func takeHeaders(address, count uint32) Headers {
	texts, headers := takeStrings(address, 2*count), make(Headers, count)
	for index := range headers {
		headers[index] = Header{texts[2*index], texts[2*index+1]}
	}
	return headers
}

func lendBytes(buffer []byte) (address, length uint32) {
	lent = append(lent, buffer)
	return addressOf(buffer), uint32(len(buffer))
}

func lendHeader(words []uint32, header Header) []uint32 {
	name, nameLength := lendString(header.Name)
	value, valueLength := lendBytes([]byte(header.Value))
	return append(words, name, nameLength, value, valueLength)
}

func lendHeaders(headers Headers) (address, count uint32) {
	var words []uint32
	for _, header := range headers {
		words = lendHeader(words, header)
	}
	return lendWords(words...), uint32(len(headers))
}

func lendEdits(edits []Edit) uint32 {
	var words []uint32
	for _, edit := range edits {
		words = lendHeader(append(words, edit.kind), edit.Header)
	}
	return lendWords(words...)
}

// release frees all but the first count of the lent buffers.
func release(count int) {
	clear(lent[count:])
	lent = lent[:count]
}
