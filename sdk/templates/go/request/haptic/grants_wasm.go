package haptic

// This file binds the interfaces state, data, exchange and telemetry.

import (
	"errors"
	"math"
	"strings"
	"time"
	"unsafe"
)

//go:wasmimport haptic:plugin/state@1.2.0 get
func hostGetState(key, keyLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/state@1.2.0 set
func hostSetState(key, keyLength, value, valueLength, ttl uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/state@1.2.0 increment
func hostIncrement(key, keyLength uint32, amount int64, ttl uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/state@1.2.0 remove
func hostRemoveState(key, keyLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/data@1.2.0 size
func hostDataSize(name, nameLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/data@1.2.0 read
func hostReadData(name, nameLength uint32, offset uint64, length uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/exchange@1.2.0 set-path
func hostSetPath(path, pathLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/exchange@1.2.0 set-query
func hostSetQuery(query, queryLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/exchange@1.2.0 set-context
func hostSetContext(context, contextLength uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/telemetry@1.2.0 count
func hostCount(name, nameLength, label, labelLength, amount uint32, result unsafe.Pointer)

//go:wasmimport haptic:plugin/telemetry@1.2.0 set-log-field
func hostSetLogField(name, nameLength, value, valueLength uint32, result unsafe.Pointer)

// grantResult is global for the same reason as [returned]. A result with a 64-bit number needs this alignment.
var grantResult [2]uint64

// The index of the word at which the value or the error of a result starts.
const narrowResult, wideResult = 1, 2

// callHost passes two buffers to a function that returns a result, and returns the words of its value.
func callHost(start int, first, second []byte, call func(first, firstLength, second, secondLength uint32, result unsafe.Pointer)) ([]uint32, error) {
	defer release(len(lent))
	firstAddress, firstLength := lendBytes(first)
	secondAddress, secondLength := lendBytes(second)
	wasOn := useHostClocks(false)
	call(firstAddress, firstLength, secondAddress, secondLength, unsafe.Pointer(&grantResult))
	useHostClocks(wasOn)
	words := *(*[4]uint32)(unsafe.Pointer(&grantResult))
	if uint8(words[0]) == resultError {
		return nil, errors.New(takeString(words[start], words[start+1]))
	}
	return words[start:], nil
}

// GetState returns a value of the policy's shared state. That of a counter is a decimal number.
func GetState(key string) (value []byte, found bool, err error) {
	words, err := callHost(narrowResult, utf8(key), nil, func(key, length, _, _ uint32, result unsafe.Pointer) {
		hostGetState(key, length, result)
	})
	if err != nil || uint8(words[0]) == 0 {
		return nil, false, err
	}
	return take(words[1], words[2]), true, nil
}

// SetState sets the value and the lifetime of a key.
func SetState(key string, value []byte, ttl time.Duration) error {
	_, err := callHost(narrowResult, utf8(key), value, func(key, length, value, valueLength uint32, result unsafe.Pointer) {
		hostSetState(key, length, value, valueLength, seconds(ttl), result)
	})
	return err
}

// Increment atomically adds to a counter of the state, and returns the sum. Only a new counter gets the lifetime.
func Increment(key string, amount int64, ttl time.Duration) (int64, error) {
	_, err := callHost(wideResult, utf8(key), nil, func(key, length, _, _ uint32, result unsafe.Pointer) {
		hostIncrement(key, length, amount, seconds(ttl), result)
	})
	if err != nil {
		return 0, err
	}
	return int64(grantResult[1]), nil
}

// RemoveState removes a key, if it exists.
func RemoveState(key string) error {
	_, err := callHost(narrowResult, utf8(key), nil, func(key, length, _, _ uint32, result unsafe.Pointer) {
		hostRemoveState(key, length, result)
	})
	return err
}

// DataSize returns the length of a data file in bytes.
func DataSize(name string) (uint64, error) {
	_, err := callHost(wideResult, utf8(name), nil, func(name, length, _, _ uint32, result unsafe.Pointer) {
		hostDataSize(name, length, result)
	})
	if err != nil {
		return 0, err
	}
	return grantResult[1], nil
}

// ReadData returns a part of a data file, of at most 1 MiB.
func ReadData(name string, offset uint64, length uint32) ([]byte, error) {
	words, err := callHost(narrowResult, utf8(name), nil, func(name, nameLength, _, _ uint32, result unsafe.Pointer) {
		hostReadData(name, nameLength, offset, length, result)
	})
	if err != nil {
		return nil, err
	}
	return take(words[0], words[1]), nil
}

// SetPath replaces the percent-encoded path that the backend gets.
func SetPath(path string) error {
	_, err := callHost(narrowResult, utf8(path), nil, func(path, length, _, _ uint32, result unsafe.Pointer) {
		hostSetPath(path, length, result)
	})
	return err
}

// SetQuery replaces the query that the backend gets. An empty one removes it.
func SetQuery(query string) error {
	_, err := callHost(narrowResult, utf8(query), nil, func(query, length, _, _ uint32, result unsafe.Pointer) {
		hostSetQuery(query, length, result)
	})
	return err
}

// SetContext keeps up to 1,024 bytes for [ResponseHead.Context].
func SetContext(context []byte) error {
	_, err := callHost(narrowResult, context, nil, func(context, length, _, _ uint32, result unsafe.Pointer) {
		hostSetContext(context, length, result)
	})
	return err
}

// Count adds to a series of the metric haptic_request_plugin_events_total.
func Count(name, label string, amount uint32) error {
	_, err := callHost(narrowResult, utf8(name), utf8(label), func(name, length, label, labelLength uint32, result unsafe.Pointer) {
		hostCount(name, length, label, labelLength, amount, result)
	})
	return err
}

// SetLogField sets a field of the access log.
func SetLogField(name, value string) error {
	_, err := callHost(narrowResult, utf8(name), utf8(value), func(name, length, value, valueLength uint32, result unsafe.Pointer) {
		hostSetLogField(name, length, value, valueLength, result)
	})
	return err
}

func utf8(text string) []byte {
	return []byte(strings.ToValidUTF8(text, "\uFFFD"))
}

func seconds(ttl time.Duration) uint32 {
	return uint32(min(max(0, (ttl+time.Second-1)/time.Second), math.MaxUint32))
}
