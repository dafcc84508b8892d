package haptic

import (
	"encoding/json"
	"errors"
	"strings"
)

// RequestHandler decides on the requests of one policy, one at a time. haptic can replace it between any two requests,
// so its state is only a cache.
type RequestHandler interface {
	// Handle returns an error only if the plugin itself fails. The policy's failurePolicy then decides.
	Handle(request Request) (Decision, error)
}

// ResponseHandler is a [RequestHandler] with a response phase, which needs the grant `responses`.
type ResponseHandler interface {
	// HandleResponse edits the headers of a response with [Continue.Response], or replaces it. It may run in another
	// instance than Handle, so pass data with [SetContext].
	HandleResponse(response ResponseHead) (Decision, error)
}

// ResponseHead is a response of the backend or of haptic, without its body.
type ResponseHead struct {
	Status  uint16
	Headers Headers
	// Context is empty if haptic has responded before the plugin's turn.
	Context []byte
	// Request has no headers, body or claims.
	Request Request
}

// Request is a request as the client sent it, with the header edits of the route's earlier checks.
type Request struct {
	Method string
	// Scheme is http or https, as the client used it.
	Scheme string
	// Authority is the Host header, with its port if it has one.
	Authority string
	// Target is the path and the query, still percent-encoded.
	Target  string
	Headers Headers
	// Client is the client's IP address, after the PROXY protocol and trusted proxies.
	Client string
	// Route is the route's name, as in the access log.
	Route string
	// Body is the body, up to its limit. It is empty unless the operator lets the plugin read bodies.
	Body []byte
	// BodyComplete reports whether Body is the whole body.
	BodyComplete bool
	// Claims is the JSON object that the route's latest jwt or oidc check has verified, or nil.
	Claims json.RawMessage
}

// Header is a header field. haptic passes names in lower case. A value need not be UTF-8.
type Header struct{ Name, Value string }

// Headers are header fields in their order.
type Headers []Header

// Decision is a [Continue] or a [Response].
type Decision interface {
	// parts returns the edits, or else the response.
	parts() (Continue, *Response)
}

// Continue passes the request to the next check or the backend, with edits of its headers and those of its response.
type Continue struct{ Request, Response []Edit }

// Response is an HTTP response. As a decision, it goes to the client, and its status must be 200 to 599.
type Response struct {
	Status  uint16
	Headers Headers
	Body    []byte
}

// Edit is a change to header fields. Create one with [Set], [Add] or [Remove].
type Edit struct {
	kind uint32
	Header
}

// The cases of a header-edit.
const editSet, editAdd, editRemove = 0, 1, 2

var createHandler func(config, settings Config) (RequestHandler, error)

var requestHandler contract[RequestHandler]

// ExportRequestHandler registers the constructor of the request handler, which gets the operator's `config` and the
// policy's `settings`. Call it from init.
func ExportRequestHandler[H RequestHandler](create func(config, settings Config) (H, error)) {
	createHandler = func(config, settings Config) (RequestHandler, error) { return create(config, settings) }
}

// Set replaces all fields of a name, also those that spell `-` as `_`.
func Set(name, value string) Edit {
	return Edit{editSet, Header{name, value}}
}

// Add adds a field, and keeps the others of its name.
func Add(name, value string) Edit {
	return Edit{editAdd, Header{name, value}}
}

// Remove removes all fields of a name, also those that spell `-` as `_`.
func Remove(name string) Edit {
	return Edit{editRemove, Header{Name: name}}
}

// Path returns the target without its query, still percent-encoded.
func (r Request) Path() string {
	path, _, _ := strings.Cut(r.Target, "?")
	return path
}

// Query returns the part of the target after `?`, still percent-encoded.
func (r Request) Query() string {
	_, query, _ := strings.Cut(r.Target, "?")
	return query
}

// Values returns the value of each field of a name, in any case.
func (h Headers) Values(name string) []string {
	var values []string
	for _, header := range h {
		if strings.EqualFold(header.Name, name) {
			values = append(values, header.Value)
		}
	}
	return values
}

func (c Continue) parts() (Continue, *Response) { return c, nil }

func (r Response) parts() (Continue, *Response) { return Continue{}, &r }

func configureHandler(config, settings Config) error {
	if createHandler != nil {
		requestHandler.create = func(config Config) (RequestHandler, error) { return createHandler(config, settings) }
	}
	return requestHandler.configure(config)
}

// decide runs the response phase if there is a head, and otherwise the request phase.
func decide(request Request, head *ResponseHead) (edits Continue, response *Response, err error) {
	defer catchPanic(&err)
	var decision Decision
	if head == nil {
		decision, err = requestHandler.plugin.Handle(request)
	} else {
		head.Request = request
		decision, err = requestHandler.plugin.(ResponseHandler).HandleResponse(*head)
	}
	if err == nil && decision == nil {
		err = errors.New("the handler returned nil; return haptic.Continue{} to let a request continue")
	}
	if err == nil {
		edits, response = decision.parts()
	}
	return edits, response, err
}
