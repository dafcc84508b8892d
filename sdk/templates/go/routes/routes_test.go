//go:build !wasm

package main

import (
	"testing"

	"example.com/example-plugin/haptic"
)

// `haptic render --routes` prints such lines.
const routeList = `{"action":"forward","access":{"login":true,"methods":["future"]},"future":{}}
{"action":"forward","access":{"networks":["10.0.0.0/8"]},"listener":{"port":"8443"}}
{"action":"forward","owner":{"labels":{"example.com/public":"true"},"future":1},"listener":{"port":"https"}}
{"action":"forward","match":{"type":"prefix","path":"/.well-known/acme-challenge"}}
{"action":"forward","match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}
`

func TestOnlyAPublicRouteWithoutAnExemptionIsReported(t *testing.T) {
	files := []haptic.File{haptic.NewFile(haptic.RoutesPath, []byte(routeList))}
	report, err := Validator{}.Validate(haptic.RenderedOutput{Files: files})
	if err != nil || len(report.Errors) != 1 || report.Errors[0].Line != 5 {
		t.Errorf("expected an error on line 5, got %v and %v", report.Errors, err)
	}
}
