// This plugin requires a login on every public route.
package main

import "example.com/example-plugin/haptic"

func init() { haptic.ExportRenderedOutput(New) }
func main() {} // Go requires it, but it never runs.

// Validator is the validator. It has no settings.
type Validator struct{}

// New creates the validator from the plugin's `config`.
func New(config haptic.Config) (Validator, error) {
	return Validator{}, config.Decode(&Validator{})
}

// Validate validates one render. The same request must always produce the same report.
func (Validator) Validate(request haptic.RenderedOutput) (report haptic.Report, _ error) {
	for route, err := range request.ChangedRoutes() {
		if err != nil {
			return report, err
		}
		isChallenge := route.IsUnder("/.well-known/acme-challenge/") && !route.RewritesPath()
		isExempt := isChallenge || route.Owner == nil || route.HasLabel("example.com/public", "true")
		if route.IsPublic() && !isExempt {
			report.Errorf(route.Position(), "%s needs a login, or the label example.com/public=true", route)
		}
	}
	return report, nil
}
