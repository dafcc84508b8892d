//go:build !wasm

package main

import (
	"testing"

	"example.com/example-plugin/haptic"
)

// TestCases tests the plugin locally against the cases in cases/. Add your own tests here.
func TestCases(t *testing.T) {
	haptic.CheckCases(t, "cases")
}
