package haptic

// This file reads the view of haproxy.cfg. `haptic docs plugins/config-view` describes its fields.

import (
	"encoding/json"
	"errors"
	"iter"
	"slices"
)

// ViewPath is the path of the view among a request's files.
const ViewPath = "haproxy.v1.jsonl"

// Section is one section of haproxy.cfg.
type Section struct {
	Kind, Name string
	Line       int
	// Conditional means that it starts inside an .if block.
	Conditional bool
	Unknown     []Unknown
	// Variants has one entry for each combination of the branches of its .if blocks.
	Variants []Variant
	// A server or bind is listed once for each set of options that it can have.
	Servers, Binds []Endpoint
}

// Variant has what is in effect for a section, including what it inherits.
type Variant struct {
	// Defaults is the name of its defaults section. It is nil without one.
	Defaults *string
	Mode     string
	// Timeouts are in milliseconds.
	Timeouts   map[string]int64
	Options    []string
	Unknown    []Unknown
	Directives []Directive
}

// Directive is a line that is in effect. It has at least one word.
type Directive struct {
	Words        []string
	Line, Column int
	Inherited    bool
	Unknown      []Unknown
}

// Endpoint is a server or a bind. Only a server has Name and Verify.
type Endpoint struct {
	Name, Address string
	Line, Column  int
	Options       map[string]string
	Verify        string
	MinTLSVersion string
	Unknown       []Unknown
}

// Unknown is a value that the view cannot know. A rule that depends on it must not pass.
type Unknown struct {
	// Setting is an option, a keyword, "address", or "*" for any.
	Setting string
	Reason  string
}

// Sections yields the sections of haproxy.cfg. It stops after an error.
func (r RenderedOutput) Sections() iter.Seq2[Section, error] {
	return func(yield func(Section, error) bool) {
		index := slices.IndexFunc(r.Files, func(file File) bool { return file.Path == ViewPath })
		if index < 0 {
			yield(Section{}, errors.New("the request has no view; set `configView: v1` in plugin.yaml, and build again"))
			return
		}

		for line := range r.Files[index].Lines() {
			var section Section
			err := json.Unmarshal(line.Text, &section)
			if !yield(section, err) || err != nil {
				return
			}
		}
	}
}
