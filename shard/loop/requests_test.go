package loop

import (
	"crypto/rand"
	"log/slog"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// One turn takes requestsPerTurn requests in total, however many reactors are flooding the shard,
// and no reactor is served twice before the others.
func TestReactorsShareATurnsBudget(t *testing.T) {
	const reactors, queued = 12, 200
	s, err := StartStepwise(StepOptions{Random: rand.Reader, Kicked: func(core.ShardID) {},
		Options: Options{Disks: memDisks{mem.New()}, Clock: stoppedClock{},
			Log: slog.New(slog.DiscardHandler), Config: testConfig(1, reactors)}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Abandon()
	for i, links := range s.Links {
		r := &testReactor{t: t, node: s.Node, index: i, kicked: make(chan struct{}, 1), clock: stoppedClock{}}
		links[0].Reactor = r
		for range queued {
			r.send(1000, mail.Request{Kind: mail.RequestFetch}) // rejected, because there is no such partition
		}
	}
	for turn := 1; turn <= 4; turn++ {
		if _, _, err := s.Turn(0); err != nil {
			t.Fatal(err)
		}
		var taken []int
		total := 0
		for _, links := range s.Links {
			n := queued - links[0].Requests.Len()
			taken, total = append(taken, n), total+n
		}
		if total != turn*requestsPerTurn || slices.Max(taken)-slices.Min(taken) > requestsPerBatch {
			t.Fatalf("after %d turns, the requests taken by reactor are %v; want %d in total, evenly spread",
				turn, taken, turn*requestsPerTurn)
		}
	}
}
