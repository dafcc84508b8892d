// This plugin rejects requests from clients that are older than a minimum version.
package main

import (
	"fmt"
	"strconv"
	"strings"

	"example.com/example-plugin/haptic"
)

func init() {
	haptic.ExportRequestHandler(New)
}

// main is required by Go, but never runs.
func main() {}

// maxDigits limits the length of a version.
const maxDigits = 9

// Options has the fields of the operator's `config`.
type Options struct {
	// Header is the request header with the client's version.
	Header string `json:"header"`
}

// Settings has the fields of a policy's `settings`.
type Settings struct {
	// MinVersion is the oldest version that may continue.
	MinVersion uint64 `json:"minVersion"`
}

// Handler decides on the requests of one policy.
type Handler struct {
	Options
	Settings
}

// New creates the handler. The controller also calls it to validate a policy, so it cannot use any grant.
func New(config, settings haptic.Config) (Handler, error) {
	handler := Handler{Options{Header: "x-client-version"}, Settings{MinVersion: 1}}
	if err := config.Decode(&handler.Options); err != nil {
		return handler, err
	}
	handler.Header = strings.ToLower(handler.Header)
	err := settings.Decode(&handler.Settings)
	return handler, err
}

// Handle lets a request continue, or gives the response.
func (h Handler) Handle(request haptic.Request) (haptic.Decision, error) {
	version, isValid := parseVersion(request.Headers.Values(h.Header))
	if !isValid || version < h.MinVersion {
		return haptic.Response{
			Status:  400,
			Headers: haptic.Headers{{Name: "content-type", Value: "text/plain"}},
			Body:    fmt.Appendf(nil, "%s must be at least %d\n", h.Header, h.MinVersion),
		}, nil
	}
	return haptic.Continue{
		// Set also removes the client's own header, so the backend can trust the value.
		Request:  []haptic.Edit{haptic.Set("x-verified-version", fmt.Sprint(version))},
		Response: []haptic.Edit{haptic.Set("x-min-version", fmt.Sprint(h.MinVersion))},
	}, nil
}

// parseVersion rejects a repeated header, because the backend might read another of its values.
func parseVersion(values []string) (version uint64, isValid bool) {
	if len(values) != 1 || len(values[0]) > maxDigits {
		return 0, false
	}
	version, err := strconv.ParseUint(values[0], 10, 64)
	return version, err == nil
}
