// This plugin validates JSON files against the JSON Schema in its config.
package main

import (
	"bytes"
	"encoding/json"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"example.com/schema/haptic"
)

func init() {
	haptic.ExportAuxiliaryFile(New)
}

func main() {}

// Validator has the compiled schema.
type Validator struct {
	schema *jsonschema.Schema
}

// New compiles the schema.
func New(config haptic.Config) (*Validator, error) {
	var fields struct {
		Schema json.RawMessage `json:"schema"`
	}
	if err := config.Decode(&fields); err != nil {
		return nil, err
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(fields.Schema))
	if err != nil {
		return nil, err
	}

	const location = "urn:config"
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource(location, document); err != nil {
		return nil, err
	}
	schema, err := compiler.Compile(location)
	return &Validator{schema}, err
}

// Validate reports a file that is not JSON, or that violates the schema.
func (v *Validator) Validate(request haptic.AuxiliaryFile) (haptic.Report, error) {
	var report haptic.Report
	value, err := jsonschema.UnmarshalJSON(bytes.NewReader(request.File.ReadAll()))
	if err == nil {
		err = v.schema.Validate(value)
	}
	if err != nil {
		report.Errorf(request.File.Whole(), "%q", err)
	}
	return report, nil
}
