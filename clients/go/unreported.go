package pulsemq

import (
	"fmt"
	"sync"
)

// unreported counts the failures of a producer's messages that have no callback, until a flush or close returns them.
type unreported struct {
	mu       sync.Mutex
	messages int
	first    error
}

// failedUnobserved records messages without a callback that have failed. It also logs them, because a service
// may run for days without a flush.
func (p *Producer) failedUnobserved(topic string, messages int, err error) {
	u := &p.unreported
	u.mu.Lock()
	if u.messages += messages; u.first == nil {
		u.first = err
	}
	u.mu.Unlock()
	p.client.config.warn("pulsemq: failed to deliver messages that were sent without a callback", "topic", topic,
		"messages", messages, "error", err)
}

// take returns an error for the failures since the last call, or nil if there are none.
func (u *unreported) take() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.first == nil {
		return nil
	}
	err := fmt.Errorf("pulsemq: %d of the messages that were sent without a callback failed; the first error was: %w",
		u.messages, u.first)
	u.messages, u.first = 0, nil
	return err
}
