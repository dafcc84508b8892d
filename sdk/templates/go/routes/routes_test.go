//go:build !wasm

package main

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"example.com/example-plugin/haptic"
)

// `haptic render --routes` prints such lines.
const routeList = `{"action":"forward","access":{"login":true,"methods":["future"]},"future":{}}
{"action":"forward","access":{"networks":["10.0.0.0/8"]},"listener":{"port":"8443"}}
{"action":"forward","owner":{"labels":{"example.com/public":"true"},"future":1},"listener":{"port":"https"}}
{"action":"forward","owner":{"kind":"Ingress"},"match":{"type":"prefix","path":"/.well-known/acme-challenge"}}
{"action":"error","owner":{"kind":"Ingress"},"match":{"type":"regex","path":"/.well-known/acme-challenge/|/admin"}}
{"action":"forward","owner":{"kind":"Ingress"},"rewrites":["path"],"match":{"type":"exact","path":"/.well-known/acme-challenge/a"}}
{"action":"forward","protocol":"tcp"}
`

func TestOnlyAPublicRouteWithoutAnExemptionIsReported(t *testing.T) {
	files := []haptic.File{haptic.NewFile(haptic.RoutesPath, []byte(routeList))}
	report, err := Validator{}.Validate(haptic.RenderedOutput{Files: files})
	if err != nil || len(report.Errors) != 2 || report.Errors[0].Line != 5 || report.Errors[1].Line != 6 {
		t.Errorf("expected errors on lines 5 and 6, got %v and %v", report.Errors, err)
	}
}

func TestOnlyTheChangedRoutesAreRead(t *testing.T) {
	changes := haptic.NewFile(haptic.ChangedRoutesPath, []byte(`9 {"action":"forward","owner":{}}`))
	files := []haptic.File{changes, haptic.NewFile(haptic.RoutesPath, []byte(routeList))}
	report, err := Validator{}.Validate(haptic.RenderedOutput{Files: files})
	if err != nil || len(report.Errors) != 1 || report.Errors[0].Line != 9 {
		t.Errorf("expected an error on line 9, got %v and %v", report.Errors, err)
	}
}

func TestARouteHasEveryFieldOfTheList(t *testing.T) {
	line, err := os.ReadFile("cases/every-field/files/routes.v1.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&haptic.Route{}); err != nil {
		t.Error(err)
	}
}
