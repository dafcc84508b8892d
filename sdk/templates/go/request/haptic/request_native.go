//go:build !wasm

package haptic

// This file replaces the request host in local tests.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// requestCase is the case.json of a request handler.
type requestCase struct {
	Config, Settings json.RawMessage
	Secrets          map[string]string
	HTTP             []testExchange
	Requests         []testRequest
	Expect           any
}

type testExchange struct {
	Method, URL, Error string
	Response           *testResponse
}

type testResponse struct {
	Status  uint16   `json:"status"`
	Headers []string `json:"headers,omitempty"`
	Body    string   `json:"body,omitempty"`
}

type testRequest struct {
	Method, URL, Client, Route, Body string
	Headers                          []string
	BodyComplete                     *bool
	Claims                           json.RawMessage
	Response                         *testHead
	Expect                           any
	Effects                          []string
}

type testHead struct {
	Status  uint16
	Headers []string
	Context string
}

// current is the case whose request is being handled.
var current requestCase

// Secret returns one value of the current case's `secrets`.
func Secret(name string) (value []byte, found bool) {
	text, found := current.Secrets[name]
	return []byte(text), found
}

// Send returns the result that the current case's `http` has for the method and URL.
func Send(method, url string, _ Headers, _ []byte) (Response, error) {
	for _, exchange := range current.HTTP {
		if cmp.Or(exchange.Method, "GET") != method || exchange.URL != url {
			continue
		}
		if response := exchange.Response; response != nil {
			return Response{response.Status, parseHeaders(response.Headers), []byte(response.Body)}, nil
		}
		return Response{}, errors.New(exchange.Error)
	}
	return Response{}, fmt.Errorf("the case's `http` has no response for %s %s", method, url)
}

// CheckRequestCases runs the request handler on each case.json below directory, and compares the results. Only haptic
// validates decisions and withholds the clock and random numbers, so also run `haptic plugin test`.
func CheckRequestCases(t *testing.T, directory string) {
	paths, err := filepath.Glob(filepath.Join(directory, "*", "case.json"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no cases found in %s", directory)
	}
	for _, path := range paths {
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) {
			test := requestCase{Config: json.RawMessage("{}"), Settings: json.RawMessage("{}")}
			text, err := os.ReadFile(path)
			if err == nil {
				err = json.Unmarshal(text, &test)
			}
			if err != nil {
				t.Fatalf("reading %s: %v", path, err)
			}
			state, dataDirectory = map[string][]byte{}, filepath.Join(directory, "..", "data")
			test.run(t)
		})
	}
}

func (test requestCase) run(t *testing.T) {
	if err := configureHandler(Config(test.Config), Config(test.Settings)); err != nil {
		compare(t, outcome{"config_refused": err.Error()}, test.Expect)
		return
	}
	if test.Expect != nil {
		t.Fatalf("the config and settings were accepted\nexpected: %v", test.Expect)
	}
	current = test
	defer func() { current = requestCase{} }()
	for _, request := range test.Requests {
		effects = nil
		compare(t, request.run(), request.Expect)
		if !slices.Equal(slices.Sorted(slices.Values(effects)), slices.Sorted(slices.Values(request.Effects))) {
			t.Errorf("unexpected effects\n  actual: %v\nexpected: %v", effects, request.Effects)
		}
	}
}

func (test testRequest) run() outcome {
	scheme, rest, _ := strings.Cut(test.URL, "://")
	end := strings.IndexAny(rest+"/", "/?")
	var head *ResponseHead
	if test.Response != nil {
		head = &ResponseHead{Status: test.Response.Status, Headers: parseHeaders(test.Response.Headers), Context: []byte(test.Response.Context)}
	}
	edits, response, err := decide(Request{
		Method:       cmp.Or(test.Method, "GET"),
		Scheme:       scheme,
		Authority:    rest[:end],
		Target:       "/" + strings.TrimPrefix(rest[end:], "/"),
		Headers:      append(Headers{{"host", rest[:end]}}, parseHeaders(test.Headers)...),
		Client:       cmp.Or(test.Client, "192.0.2.1"),
		Route:        cmp.Or(test.Route, "test"),
		Body:         []byte(test.Body),
		BodyComplete: test.BodyComplete == nil || *test.BodyComplete,
		Claims:       test.Claims,
	}, head)
	switch {
	case err != nil:
		effects = nil
		return outcome{"failed": err.Error()}
	case response != nil:
		result := testResponse{Status: response.Status, Body: string(response.Body)}
		for _, header := range response.Headers {
			result.Headers = append(result.Headers, header.line())
		}
		return outcome{"respond": result}
	}
	sides := map[string][]outcome{}
	for side, list := range map[string][]Edit{"request": edits.Request, "response": edits.Response} {
		for _, edit := range list {
			sides[side] = append(sides[side], edit.outcome())
		}
	}
	return outcome{"continue": sides}
}

func parseHeaders(lines []string) Headers {
	var headers Headers
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ":")
		headers = append(headers, Header{strings.ToLower(name), strings.TrimSpace(value)})
	}
	return headers
}

func (h Header) line() string {
	return strings.ToLower(h.Name) + ": " + h.Value
}

func (e Edit) outcome() outcome {
	if e.kind == editRemove {
		return outcome{"remove": strings.ToLower(e.Name)}
	}
	return outcome{[...]string{editSet: "set", editAdd: "add"}[e.kind]: e.line()}
}
