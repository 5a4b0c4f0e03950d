package netio

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// viewWithTopic has one topic.
type viewWithTopic struct {
	core.View
	name string
}

func (v viewWithTopic) TopicByName(name string) *core.Topic {
	if name == v.name {
		return &core.Topic{Name: name}
	}
	return nil
}

func TestOnlyAwaitedTopicsAreReported(t *testing.T) {
	m, view := missingTopics{}, viewWithTopic{}
	for _, name := range []string{"checked-once", "orders", "created"} {
		m.record(name, view, 0)
	}
	m.record("orders", view, missingSpanMin)
	m.record("created", view, missingSpanMin)
	view.name = "created"
	if got := m.awaited(view, missingSpanMin); !slices.Equal(got, []string{"orders"}) {
		t.Errorf("got %v, want orders", got)
	}
	later := missingSpanMin + missingTTL + 1
	if got := m.awaited(view, later); got != nil {
		t.Errorf("got %v long after the last request, want none", got)
	}
	for i := range 2 * missingTopicsMax {
		m.record(fmt.Sprint(i), view, later)
	}
	if len(m) != missingTopicsMax {
		t.Errorf("%d names are tracked, want %d", len(m), missingTopicsMax)
	}
}
