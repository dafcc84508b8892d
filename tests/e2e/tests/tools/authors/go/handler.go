// This file replaces the template's request handler with one that uses the whole contract.
package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"runtime"
	"time"

	"example.com/handler/haptic"
)

func init() {
	haptic.ExportRequestHandler(func(_, _ haptic.Config) (exercise, error) { return exercise{}, nil })
}

func main() {}

type exercise struct{}

// Handle selects an exercise by the path.
func (exercise) Handle(request haptic.Request) (haptic.Decision, error) {
	switch request.Path() {
	case "/echo":
		r := request
		return text("%s %s %s %s %s %s %s %t %s", r.Method, r.Scheme, r.Authority, r.Query(), r.Client, r.Route,
			r.Headers.Values("X-Note"), r.BodyComplete, append(r.Body, r.Claims...)), nil
	case "/edit":
		return haptic.Continue{
			Request:  []haptic.Edit{haptic.Remove("cookie"), haptic.Add("x-empty", "")},
			Response: []haptic.Edit{haptic.Set("x-note", "set")},
		}, nil
	case "/send":
		return haptic.Send("POST", "https://auth.example/"+request.Query(), request.Headers[1:], []byte("token"))
	case "/secret":
		value, found := haptic.Secret(request.Query())
		return text("%s %t", value, found), nil
	case "/collect":
		// The garbage collector starts, and reads the clocks, while the host allocates.
		for range 200 {
			haptic.Secret("keys/large")
		}
		var memory runtime.MemStats
		runtime.ReadMemStats(&memory)
		return text("collected: %t", memory.NumGC > 0), nil
	case "/sources":
		start := time.Now()
		time.Sleep(time.Hour)
		return text("after 2025: %t, hours: %.0f, %s", start.Year() > 2025, time.Since(start).Hours(), rand.Text()), nil
	case "/nil":
		return nil, nil
	}
	return nil, errors.New("unknown path")
}

func text(format string, values ...any) haptic.Response {
	return haptic.Response{Status: 200, Body: fmt.Appendf(nil, format, values...)}
}
