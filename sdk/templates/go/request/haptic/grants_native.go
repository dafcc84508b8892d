//go:build !wasm

package haptic

// This file lets a handler compile for unit tests, which have no grants. The files that end in _wasm.go document these
// functions.

import (
	"errors"
	"time"
)

var errNoGrants = errors.New("unit tests have no grants; add a case to cases/, and run `haptic plugin test`")

func Secret(name string) (value []byte, found bool) { return nil, false }

func Send(method, url string, headers Headers, body []byte) (Response, error) {
	return Response{}, errNoGrants
}

func GetState(key string) (value []byte, found bool, err error) { return nil, false, errNoGrants }

func SetState(key string, value []byte, ttl time.Duration) error { return errNoGrants }

func Increment(key string, amount int64, ttl time.Duration) (int64, error) { return 0, errNoGrants }

func RemoveState(key string) error { return errNoGrants }

func DataSize(name string) (uint64, error) { return 0, errNoGrants }

func ReadData(name string, offset uint64, length uint32) ([]byte, error) { return nil, errNoGrants }

func SetPath(path string) error { return errNoGrants }

func SetQuery(query string) error { return errNoGrants }

func SetContext(context []byte) error { return errNoGrants }

func Count(name, label string, amount uint32) error { return errNoGrants }

func SetLogField(name, value string) error { return errNoGrants }
