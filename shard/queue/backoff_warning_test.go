package queue_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAQueueWithoutABackoffLogsAWarning(t *testing.T) {
	for _, c := range []struct {
		settings     string
		groups, want int
	}{
		{"", 1, 1},
		{"", 15, 10},
		{"queue.backoff.ms 1s", 1, 0},
		{"queue.backoff.ms 0", 1, 0},
		{"queue.max.deliveries 1", 1, 0},
	} {
		n, id := shardtest.NewQueue(t, 5, strings.Fields(c.settings)...)
		var log strings.Builder
		n.Owner(id).Ports.Log = slog.New(slog.NewTextHandler(&log, nil))
		for i := range 2 * c.groups {
			w := n.Worker(id, uint32(1+i))
			w.Group = fmt.Sprint("g", i/2)
			w.Lease(0)
		}
		if got := strings.Count(log.String(), "no retry backoff"); got != c.want {
			t.Errorf("%d groups with settings %q: got %d warnings, want %d", c.groups, c.settings, got, c.want)
		}
	}
}
