//go:build !wasm

package haptic

// This file replaces the state, the data files and the effects in local tests. The state never expires.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

var (
	state         = map[string][]byte{}
	dataDirectory = "data"
	// effects has those of the current call, as the lines of a case.
	effects []string
)

// GetState returns a value of the current case's state.
func GetState(key string) (value []byte, found bool, err error) {
	value, found = state[key]
	return value, found, nil
}

// SetState sets the value of a key.
func SetState(key string, value []byte, _ time.Duration) error {
	state[key] = value
	return nil
}

// Increment adds to a counter, and returns the sum.
func Increment(key string, amount int64, ttl time.Duration) (int64, error) {
	if value, found := state[key]; found {
		number, err := strconv.ParseInt(string(value), 10, 64)
		if err != nil {
			return 0, errors.New("the value is not a counter, or the counter would overflow")
		}
		amount += number
	}
	return amount, SetState(key, strconv.AppendInt(nil, amount, 10), ttl)
}

// RemoveState removes a key, if it exists.
func RemoveState(key string) error {
	delete(state, key)
	return nil
}

// DataSize returns the length of a file in the project's directory `data`.
func DataSize(name string) (uint64, error) {
	content, err := os.ReadFile(filepath.Join(dataDirectory, name))
	return uint64(len(content)), err
}

// ReadData returns a part of such a file.
func ReadData(name string, offset uint64, length uint32) ([]byte, error) {
	content, err := os.ReadFile(filepath.Join(dataDirectory, name))
	rest := content[min(offset, uint64(len(content))):]
	return rest[:min(int(length), len(rest))], err
}

// SetPath records the path.
func SetPath(path string) error { return record("path: %s", path) }

// SetQuery records the query.
func SetQuery(query string) error { return record("query: %s", query) }

// SetContext records the context.
func SetContext(context []byte) error { return record("context: %s", context) }

// Count records the addition to a counter.
func Count(name, label string, amount uint32) error {
	return record("count: %s(%s) +%d", name, label, amount)
}

// SetLogField records the field.
func SetLogField(name, value string) error { return record("log: %s=%s", name, value) }

func record(format string, arguments ...any) error {
	effects = append(effects, fmt.Sprintf(format, arguments...))
	return nil
}
