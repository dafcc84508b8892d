//go:build !wasm

package haptic

// This file replaces the host in local tests.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

// Log writes a message to standard error.
func Log(level Level, message string) {
	fmt.Fprintf(os.Stderr, "%s: %s\n", [...]string{"debug", "info", "warn", "error"}[level], message)
}

// testCase is a case.json.
type testCase struct {
	Config json.RawMessage
	File   string
	Now    uint64
	Calls  []testCall
	Expect any
}

type testCall struct {
	Filter     string
	Value      json.RawMessage
	Positional []json.RawMessage
	Named      map[string]json.RawMessage
	Expect     any
}

type outcome = map[string]any

// CheckCases runs the exported plugin on each case.json below directory, and compares the results.
func CheckCases(t *testing.T, directory string) {
	paths, err := filepath.Glob(filepath.Join(directory, "*", "case.json"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no cases found in %s", directory)
	}
	for _, path := range paths {
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), "manifests")); err == nil {
				t.Skip("only `haptic plugin test` renders manifests")
			}
			test := testCase{Config: json.RawMessage("{}")}
			text, err := os.ReadFile(path)
			if err == nil {
				err = json.Unmarshal(text, &test)
			}
			if err != nil {
				t.Fatalf("reading %s: %v", path, err)
			}
			if len(test.Calls) == 0 {
				compare(t, test.validate(t, filepath.Join(filepath.Dir(path), "files")), test.Expect)
			}
			for _, call := range test.Calls {
				compare(t, call.run(Config(test.Config)), call.Expect)
			}
		})
	}
}

func (test testCase) validate(t *testing.T, directory string) outcome {
	subject := cmp.Or(test.File, "haproxy.cfg")
	var file File
	var others []File
	root := os.DirFS(directory)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(root, path)
		if path == subject {
			file = NewFile(path, content)
		} else {
			others = append(others, NewFile(path, content))
		}
		return err
	})
	if err != nil || file.Path == "" {
		t.Fatalf("reading %s in %s: %v", subject, directory, cmp.Or(err, fs.ErrNotExist))
	}
	slices.SortFunc(others, func(a, b File) int { return cmp.Compare(a.Path, b.Path) })
	if auxiliaryFile.create == nil || (subject == "haproxy.cfg" && renderedOutput.create != nil) {
		return runValidator(&renderedOutput, Config(test.Config), RenderedOutput{file, others, test.Now})
	}
	return runValidator(&auxiliaryFile, Config(test.Config), AuxiliaryFile{file, others, test.Now})
}

func runValidator[R any](validator *contract[Validator[R]], config Config, request R) outcome {
	if err := validator.configure(config); err != nil {
		return outcome{"config_refused": err.Error()}
	}
	report, err := validate(validator.plugin, request)
	if err != nil {
		return outcome{"failed": err.Error()}
	}
	return outcome{
		"result":   [...]string{"valid", "warning", "error"}[report.verdict()],
		"warnings": append([]Finding{}, report.Warnings...),
		"errors":   append([]Finding{}, report.Errors...),
	}
}

func (call testCall) run(config Config) outcome {
	if err := filters.configure(config); err != nil {
		return outcome{"failed": "the plugin rejected its config: " + err.Error()}
	}
	var positional []string
	for _, text := range call.Positional {
		positional = append(positional, string(text))
	}
	var named []argument
	for _, name := range slices.Sorted(maps.Keys(call.Named)) {
		named = append(named, argument{name, string(call.Named[name])})
	}
	result, err := callFilter(call.Filter, string(call.Value), positional, named)
	switch {
	case errors.As(err, new(refusal)):
		return outcome{"refused": err.Error()}
	case err != nil:
		return outcome{"failed": err.Error()}
	}
	return outcome{"answer": json.RawMessage(result)}
}

func compare(t *testing.T, actual outcome, expected any) {
	t.Helper()
	var decoded any
	text, err := json.Marshal(actual)
	if err == nil {
		err = json.Unmarshal(text, &decoded)
	}
	if err != nil {
		t.Fatalf("encoding the result: %v", err)
	}
	if !reflect.DeepEqual(decoded, expected) {
		t.Errorf("unexpected result\n  actual: %v\nexpected: %v", decoded, expected)
	}
}
