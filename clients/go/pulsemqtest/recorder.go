package pulsemqtest

import (
	"bytes"
	"context"
	"slices"
	"sync"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Recorder is a [pulsemq.Sender] that keeps messages in memory. Its zero value is ready to use.
type Recorder struct {
	// Err makes every Send fail if it is not nil.
	Err error

	mu       sync.Mutex
	messages []pulsemq.Message
}

// Send records a copy of the message. Offsets count all recorded messages from 0.
func (r *Recorder) Send(_ context.Context, m *pulsemq.Message) (pulsemq.Result, error) {
	if r.Err != nil {
		return pulsemq.Result{}, r.Err
	}
	sent := *m
	sent.Key, sent.Value, sent.Headers = bytes.Clone(m.Key), bytes.Clone(m.Value), slices.Clone(m.Headers)
	for i, h := range sent.Headers {
		sent.Headers[i].Value = bytes.Clone(h.Value)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, sent)
	return pulsemq.Result{Topic: m.Topic, Offset: int64(len(r.messages) - 1)}, nil
}

// Messages returns the messages that have been sent, in order.
func (r *Recorder) Messages() []pulsemq.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}
