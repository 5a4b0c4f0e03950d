package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestExpiredMessagesAndDuplicatesAreGaps(t *testing.T) {
	b := startBroker(t)
	createTopic(t, newClient(t, b), "jobs", 1)
	b.pulsectl("late\nlate\n", "produce", "jobs", "--ttl", "1ns")
	b.pulsectl("first\n", "produce", "jobs", "--id", "a")
	b.pulsectl("again\n", "produce", "jobs", "--id", "a")
	b.pulsectl("last\n", "produce", "jobs", "--ttl", "1h")
	got := read(t, b, "jobs", kgo.NewOffset().AtStart(), 2)
	if !slices.Equal(got, []string{"first", "last"}) {
		t.Errorf("read %q", got)
	}
}
