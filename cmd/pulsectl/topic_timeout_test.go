package main

import (
	"errors"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestCreateTimeoutSaysHowToCheckTheResult(t *testing.T) {
	for cause, want := range map[error]bool{pulsemq.ErrTimedOut: true, pulsemq.ErrTopicExists: false} {
		err := explainCreateError(cause, pulsemq.TopicSpec{Name: "orders"})
		if !errors.Is(err, cause) || strings.Contains(err.Error(), "pulsectl topic describe orders") != want {
			t.Errorf("%v became %q; want advice: %v", cause, err, want)
		}
	}
}
