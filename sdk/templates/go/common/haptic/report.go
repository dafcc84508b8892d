package haptic

import "fmt"

// Position is a position in a file. The line and byte column start at 1, and are 0 if unknown.
type Position struct {
	Path   string
	Line   int
	Column int
}

// Finding is an error or warning about a file.
type Finding struct {
	Position
	Message string
}

// Report holds a validator's findings. The verdict is derived from them.
type Report struct {
	Warnings []Finding
	Errors   []Finding
}

// Errorf adds an error, which blocks publication. Describe the problem and how to fix it.
func (r *Report) Errorf(at Position, format string, values ...any) {
	r.Errors = append(r.Errors, Finding{at, fmt.Sprintf(format, values...)})
}

// Warnf adds a warning, which does not block publication.
func (r *Report) Warnf(at Position, format string, values ...any) {
	r.Warnings = append(r.Warnings, Finding{at, fmt.Sprintf(format, values...)})
}

// verdict returns the contract's number for valid, warning or error.
func (r *Report) verdict() uint32 {
	switch {
	case len(r.Errors) > 0:
		return 2
	case len(r.Warnings) > 0:
		return 1
	}
	return 0
}
