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
	eventsMax = 1000

	// eventBytesMax bounds the values of one event's fields together.
	eventBytesMax = 512
)

// Events keeps the newest lines of the log from INFO on, whatever log.level says: what was changed
// and by whom, and what went wrong.
type Events struct {
	mu     sync.Mutex
	newest core.Queue[report.Event]
}

// Handler is the handler that fills it.
func (e *Events) Handler() slog.Handler { return eventHandler{events: e} }

func (e *Events) add(event report.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.newest.Len() == eventsMax {
		e.newest.Pop()
	}
	e.newest.Push(event)
}

func (e *Events) list() []report.Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := make([]report.Event, e.newest.Len())
	for i := range list {
		list[i] = *e.newest.At(i)
	}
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
		if most := room / 2; len(text) > most { // who it was stands last, and needs room too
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
