//go:build !wasm

package haptic

// This file replaces the host's log in unit tests.

import (
	"fmt"
	"os"
)

// Log writes a message to standard error.
func Log(level Level, message string) {
	fmt.Fprintf(os.Stderr, "%s: %s\n", [...]string{"debug", "info", "warn", "error"}[level], message)
}
