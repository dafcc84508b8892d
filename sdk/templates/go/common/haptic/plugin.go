// Package haptic has the helpers for writing a haptic plugin, and connects the plugin to the WIT contract.
//
// Only the files that end in _wasm.go depend on WebAssembly, so a plugin can be tested locally.
package haptic

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
)

// AuxiliaryFile is a request to an auxiliary-file validator.
type AuxiliaryFile struct {
	File File
	// DataFiles are all files that the `dataFiles` globs match, sorted by path.
	DataFiles []File
	// Now is the current time in seconds since the Unix epoch. Plugins have no other clock.
	Now uint64
}

// RenderedOutput is a request to a rendered-output validator.
type RenderedOutput struct {
	// Config is haproxy.cfg, byte for byte as HAProxy would load it.
	Config File
	// Files are all other rendered files, sorted by path.
	Files []File
	// Now is the current time in seconds since the Unix epoch. Plugins have no other clock.
	Now uint64
}

// Validator validates requests of type R.
type Validator[R any] interface {
	// Validate reports problems with the input as findings. It returns an error only if the plugin itself fails.
	Validate(request R) (Report, error)
}

// Level is the severity of a log message.
type Level uint32

// The levels of [Log].
const (
	Debug Level = iota
	Info
	Warn
	Error
)

var (
	auxiliaryFile  contract[Validator[AuxiliaryFile]]
	renderedOutput contract[Validator[RenderedOutput]]
	filters        contract[[]Filter]
)

// ExportAuxiliaryFile registers the constructor of the auxiliary-file validator. Call it from init.
func ExportAuxiliaryFile[V Validator[AuxiliaryFile]](create func(Config) (V, error)) {
	auxiliaryFile.create = func(config Config) (Validator[AuxiliaryFile], error) { return create(config) }
}

// ExportRenderedOutput registers the constructor of the rendered-output validator. Call it from init.
func ExportRenderedOutput[V Validator[RenderedOutput]](create func(Config) (V, error)) {
	renderedOutput.create = func(config Config) (Validator[RenderedOutput], error) { return create(config) }
}

// ExportFilters registers the constructor of the template filters. Call it from init.
func ExportFilters(create func(Config) ([]Filter, error)) {
	filters.create = create
}

// contract holds the constructor of one contract and, once it is configured, the plugin.
type contract[P any] struct {
	create func(Config) (P, error)
	plugin P
}

func (c *contract[P]) configure(config Config) (err error) {
	defer catchPanic(&err)
	if c.create == nil {
		return errors.New("wit/world.wit includes a contract that is not registered; call its haptic.Export function from init")
	}
	c.plugin, err = c.create(config)
	return err
}

func validate[R any](validator Validator[R], request R) (report Report, err error) {
	defer catchPanic(&err)
	return validator.Validate(request)
}

// catchPanic turns a panic into an error with its file and line. It must be deferred.
func catchPanic(err *error) {
	value := recover()
	if value == nil {
		return
	}
	callers := make([]uintptr, 32)
	// Skip runtime.Callers and this function.
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	frame, more := frames.Next()
	for more && (strings.HasPrefix(frame.Function, "runtime.") || strings.HasPrefix(frame.Function, "internal/runtime/")) {
		frame, more = frames.Next()
	}
	*err = fmt.Errorf("panicked at %s:%d: %v", frame.File, frame.Line, value)
}
