// Uses every grant of haptic:plugin@1.2.0.
package main

import (
	"errors"
	"fmt"
	"time"

	"example.com/grants/haptic"
)

type handler struct{}

func init() {
	haptic.ExportRequestHandler(func(config, settings haptic.Config) (handler, error) {
		return handler{}, errors.Join(config.Decode(&struct{}{}), settings.Decode(&struct{}{}))
	})
}

func main() {}

func (handler) Handle(haptic.Request) (haptic.Decision, error) {
	if err := haptic.SetState("a", []byte("text"), time.Minute); err != nil {
		return nil, err
	}
	_, notCounted := haptic.Increment("a", 1, time.Minute)
	value, _, getError := haptic.GetState("a")
	removeError := haptic.RemoveState("a")
	_, found, _ := haptic.GetState("a")
	part, readError := haptic.ReadData("file", 1, 2)
	size, sizeError := haptic.DataSize("file")
	sum, sumError := haptic.Increment("n", -5_000_000_000, time.Minute)
	return haptic.Continue{Request: []haptic.Edit{haptic.Set("x-sum", fmt.Sprint(sum))}}, errors.Join(
		getError, removeError, readError, sizeError, sumError,
		haptic.SetLogField("note", fmt.Sprint(notCounted)),
		haptic.SetPath("/"+string(part)),
		haptic.SetQuery(fmt.Sprintf("size=%d&gone=%t", size, !found)),
		haptic.SetContext(value),
		haptic.Count("calls", "a", 2),
	)
}

func (handler) HandleResponse(response haptic.ResponseHead) (haptic.Decision, error) {
	if response.Status == 500 {
		return haptic.Response{Status: 503, Body: response.Context}, nil
	}
	seen := fmt.Sprintf("%d %d %s %s", response.Status, len(response.Headers), response.Request.Method, response.Request.Route)
	return haptic.Continue{Response: []haptic.Edit{haptic.Add("x-seen", seen)}}, nil
}
