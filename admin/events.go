package admin

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
)

const (
	eventsMax       = 1000
	slowRequestsMax = 100

	// eventBytesMax limits the total size of one event's field values.
	eventBytesMax = 512
)

// Events keeps the most recent log lines at INFO level and above, regardless of log.level. They
// record changes, who made them, and failures.
type Events struct {
	mu     sync.Mutex
	newest core.Queue[report.Event]
	slow   core.Queue[report.Event] // kept apart, so that a slow machine cannot push out other events
}

// Handler returns the slog handler that records events in e.
func (e *Events) Handler() slog.Handler { return eventHandler{events: e} }

func (e *Events) add(event report.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	queue, limit := &e.newest, eventsMax
	if event.Message == report.SlowRequestMessage {
		queue, limit = &e.slow, slowRequestsMax
	}
	if queue.Len() == limit {
		queue.Pop()
	}
	queue.Push(event)
}

func (e *Events) list() []report.Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := make([]report.Event, 0, e.newest.Len()+e.slow.Len())
	for _, queue := range []*core.Queue[report.Event]{&e.newest, &e.slow} {
		for i := range queue.Len() {
			list = append(list, *queue.At(i))
		}
	}
	slices.SortStableFunc(list, func(a, b report.Event) int { return a.Time.Compare(b.Time) })
	return list
}

type eventHandler struct {
	events *Events
	attrs  []slog.Attr
}

func (eventHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

func (h eventHandler) Handle(_ context.Context, r slog.Record) error {
	event := report.Event{Time: r.Time.UTC(), Level: r.Level.String(), Message: r.Message,
		Fields: map[string]string{}}
	room := eventBytesMax
	note := func(a slog.Attr) bool {
		text := a.Value.Resolve().String()
		if most := room / 2; len(text) > most { // leave room for the principal, which is last
			text = strings.ToValidUTF8(text[:most], "") + "…"
		}
		room = max(0, room-len(text))
		event.Fields[a.Key] = text
		return true
	}
	for _, a := range h.attrs {
		note(a)
	}
	r.Attrs(note)
	h.events.add(event)
	return nil
}

func (h eventHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return eventHandler{h.events, slices.Concat(h.attrs, attrs)}
}

// WithGroup keeps fields flat: the broker's log has no groups.
func (h eventHandler) WithGroup(string) slog.Handler { return h }
