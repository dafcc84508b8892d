// This plugin rejects forbidden directives in haproxy.cfg.
package main

import (
	"errors"
	"slices"

	"example.com/example-plugin/haptic"
)

func init() {
	haptic.ExportRenderedOutput(New)
}

// main is required by Go, but never runs.
func main() {}

// maxFindings limits the report to a readable size.
const maxFindings = 20

// Validator is the validator, with the fields of the plugin's `config`.
type Validator struct {
	// Forbidden are the keywords that must not start a line.
	Forbidden []string `json:"forbidden"`
}

// New creates the validator from the plugin's `config`.
func New(config haptic.Config) (*Validator, error) {
	validator := &Validator{Forbidden: []string{"debug"}}
	if err := config.Decode(validator); err != nil {
		return nil, err
	}
	if slices.Contains(validator.Forbidden, "") {
		return nil, errors.New("`forbidden` must contain only non-empty strings")
	}
	return validator, nil
}

// Validate validates one render. The same request must always produce the same report.
func (v *Validator) Validate(request haptic.RenderedOutput) (haptic.Report, error) {
	var report haptic.Report
	// A line can be in several sections through `defaults`, and in several variants through `.if`.
	reported := map[int]bool{}
	reject := func(line, column int, format, argument string) {
		if !reported[line] && len(reported) < maxFindings {
			reported[line] = true
			report.Errorf(haptic.Position{Path: request.Config.Path, Line: line, Column: column}, format, argument)
		}
	}

	for section, err := range request.Sections() {
		if err != nil {
			return report, err
		}
		// What the view cannot know must not pass.
		for _, unknown := range section.Unknown {
			reject(section.Line, 0, "this section cannot be checked, because %s", unknown.Reason)
		}

		for _, variant := range section.Variants {
			for _, directive := range variant.Directives {
				if keyword := directive.Words[0]; slices.Contains(v.Forbidden, keyword) {
					reject(directive.Line, directive.Column, "`%s` must not be used here; remove the line", keyword)
				}
			}
		}
	}
	return report, nil
}
