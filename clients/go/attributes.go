package pulsemq

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// batchKind is the kind of batch that a message requires.
type batchKind uint8

const (
	batchPlain      batchKind = iota
	batchAttributes           // may hold plain messages too
	batchScheduled            // goes to the schedule topic
)

func (m *Message) batchKind() batchKind {
	switch {
	case m.Delay != 0 || !m.DeliverAt.IsZero():
		return batchScheduled
	case m.ID != "" || m.TTL != 0 || m.Priority != 0 || !m.ExpiresAt.IsZero() ||
		m.ReplayGroup != "":
		return batchAttributes
	}
	return batchPlain
}

// attributeHeaders is scratch space for one message's attributes until it is added to a batch.
type attributeHeaders struct {
	list []proto.Header
	id   []byte
	text [proto.AttributeTextBytesMax]byte
}

var attributeHeaderPool = sync.Pool{New: func() any { return new(attributeHeaders) }}

// fill builds the headers of a message sent at now, and returns an upper bound on their size.
func (h *attributeHeaders) fill(m *Message, now time.Time) (size int, err error) {
	if m.Delay < 0 || m.TTL < 0 || m.TTL != 0 && !m.ExpiresAt.IsZero() {
		return 0, ErrInvalidRequest.Errorf("a message for topic %q has Delay %v and TTL %v; neither can be negative, and TTL cannot be combined with ExpiresAt",
			m.Topic, m.Delay, m.TTL)
	}
	// Times are rounded up to a millisecond, so nothing happens early.
	h.id = append(h.id[:0], m.ID...)
	a := proto.Attributes{ID: h.id, Priority: m.Priority}
	if m.Delay > 0 {
		a.Delay = (m.Delay - 1).Milliseconds() + 1
	}
	due := now.Add(m.Delay)
	if !m.DeliverAt.IsZero() {
		due, a.DeliverAt = m.DeliverAt, max(1, m.DeliverAt.Add(-1).UnixMilli()+1)
	}
	if m.TTL != 0 {
		a.ExpiresAt = max(1, due.Add(m.TTL).UnixMilli())
	} else if !m.ExpiresAt.IsZero() {
		a.ExpiresAt = max(1, m.ExpiresAt.UnixMilli())
	}
	if err := a.Validate(); err != nil {
		return 0, ErrInvalidRequest.Errorf("invalid message for topic %q: %s", m.Topic,
			proto.AsError(err).Text)
	}
	h.list = a.AppendHeaders(h.list[:0], h.text[:0])
	if m.ReplayGroup != "" {
		h.list = append(h.list,
			proto.Header{Key: []byte(proto.HeaderGroup), Value: []byte(m.ReplayGroup)})
	}
	for _, header := range h.list {
		size += headerBytesExtraMax + len(header.Key) + len(header.Value)
	}
	return size, nil
}

// ID returns the message's deduplication ID, or "" if it has none.
func (r *Record) ID() string { return string(r.header(proto.HeaderID)) }

// ExpiresAt returns the expiration time that the producer set on the message, or the zero time if
// it set none.
func (r *Record) ExpiresAt() time.Time {
	if ms := r.number(proto.HeaderExpiresAt); ms > 0 {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

// Priority returns the priority that the message was sent with.
func (r *Record) Priority() uint8 { return uint8(r.number(proto.HeaderPriority)) }

// header returns the value of the last header with the given name.
func (r *Record) header(name string) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// number returns a header's numeric value, or 0 if it is missing or not a number.
func (r *Record) number(name string) (n int64) {
	if value := r.header(name); value != nil {
		n, _ = strconv.ParseInt(string(value), 10, 64)
	}
	return n
}

// ignoredAttribute returns the name of an attribute header whose field is not set, or "".
func (m *Message) ignoredAttribute() string {
	for _, h := range m.Headers {
		if h.Key == proto.HeaderPriority && m.Priority == 0 ||
			h.Key == proto.HeaderExpiresAt && m.TTL == 0 && m.ExpiresAt.IsZero() {
			return h.Key
		}
	}
	return ""
}

// warnIgnored logs the first attribute that the application passes as a header.
func (c *clientConfig) warnIgnored(m *Message, warned *atomic.Bool) {
	if name := m.ignoredAttribute(); name != "" && !warned.Swap(true) {
		c.warn("pulsemq: a reserved header was left out of the message; set the message's TTL or Priority instead",
			"topic", m.Topic, "header", name)
	}
}
