package netio

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// missingSpanMin is how long clients must keep asking for a missing topic before it is
	// reported. The delay avoids a report when a client only checks whether a topic exists.
	missingSpanMin = int64(5 * time.Second)
	// missingTTL is a little longer than the time between a Kafka client's metadata refreshes.
	missingTTL = int64(6 * time.Minute)
	// missingTopicsMax bounds the names that a reactor tracks. Further names are ignored.
	missingTopicsMax = 100
)

// missingTopics tracks the topics that clients wait for, by name.
type missingTopics map[string]requestSpan

// requestSpan is when a topic was first and last asked for, in Reactor.Uptime.
type requestSpan struct{ first, last int64 }

// TopicMissing records that a client has asked for a topic that does not exist, and expects the
// broker to create it.
func (r *Reactor) TopicMissing(name string) {
	r.missing.record(name, r.view, r.uptime)
}

func (m missingTopics) record(name string, view core.View, now int64) {
	span, known := m[name]
	if !known || now-span.last > missingTTL {
		if m.prune(view, now); len(m) >= missingTopicsMax {
			return
		}
		span.first = now
	}
	m[name] = requestSpan{span.first, now}
}

func (m missingTopics) prune(view core.View, now int64) {
	maps.DeleteFunc(m, func(name string, span requestSpan) bool {
		return now-span.last > missingTTL || view.TopicByName(name) != nil
	})
}

// awaited returns the sorted names of the missing topics that clients keep asking for.
func (m missingTopics) awaited(view core.View, now int64) (names []string) {
	m.prune(view, now)
	for name, span := range m {
		if span.last-span.first >= missingSpanMin {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
