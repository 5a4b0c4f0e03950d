package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2/validation"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// This file rewords the errors of libraries, because people read them in the console.

func init() {
	validation.MsgExpectedMinimumNumber = "must be at least %.15g"
	validation.MsgExpectedMaximumNumber = "must be at most %.15g"
	validation.MsgExpectedMinLength = "must have %d or more characters"
	validation.MsgExpectedMaxLength = "must have at most %d characters"
	validation.MsgExpectedRFC3339DateTime = "must be a valid time, such as 2026-01-31T12:00:00Z"
}

// problemOf is like the function problemOf, but it names a shutdown instead of the cancellation that it caused.
func (a *API) problemOf(err error) *Problem {
	if a.ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, pulsemq.ErrClosed)) {
		return problemf(http.StatusServiceUnavailable, "the broker is shutting down")
	}
	return problemOf(err)
}
