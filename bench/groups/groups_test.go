package groups

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// expectLog runs a measurement on a new broker, and matches its log against a pattern.
func expectLog(t *testing.T, arguments []string, want string,
	measure func(context.Context, *Broker, Logf) error) {
	t.Helper()
	broker, err := host.StartBroker(processtest.Broker(t), t.TempDir(),
		slices.Concat(process.Small, arguments)...)
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Destroy()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var log strings.Builder
	err = measure(ctx, &Broker{Address: broker.Address, Admin: broker.Admin},
		func(format string, args ...any) { fmt.Fprintf(&log, format+"\n", args...) })
	if err != nil || !regexp.MustCompile(want).MatchString(log.String()) {
		t.Errorf("want no error and a log that matches %s; got %v and\n%s", want, err, &log)
	}
	if err := broker.Stop(); err != nil {
		t.Error(err)
	}
}

func TestRebalance(t *testing.T) {
	r := Rebalance{Members: 8, Partitions: 40, Rounds: 1, Every: 50 * time.Millisecond,
		Quiet: 200 * time.Millisecond}
	expectLog(t, nil,
		`8 members join at once, 40 partitions: stable after (?s:.*)one joins .* 3[56] partitions stayed .* [45] moved (?s:.*)one leaves .* 3[56] partitions stayed .* [45] moved `,
		func(ctx context.Context, b *Broker, logf Logf) error {
			changes, err := r.Run(ctx, b, logf)
			for _, c := range changes {
				if max(c.Settled, c.Stayed) > 20*time.Second {
					t.Errorf("a rebalance took more than 20 s: %+v", c)
				}
			}
			return err
		})
}

func TestLives(t *testing.T) {
	l := Lives{Groups: 300, Warm: 50, Concurrent: 64}
	expectLog(t, l.BrokerArguments(),
		`before: .* 0 groups\ncreated and used 300 groups .* 300 groups\ndeleted all groups .* 0 groups\n`,
		func(ctx context.Context, b *Broker, logf Logf) error {
			m, err := l.Run(ctx, b, logf)
			if err == nil && m.After.Heap-m.Base.Heap > 4<<20 {
				t.Errorf("the heap grew by more than 4 MiB: %+v", m)
			}
			return err
		})
}

func TestScrape(t *testing.T) {
	s := Scrape{Partitions: 50, Groups: 20, Each: 10, Pages: 2}
	expectLog(t, nil, `MB of metrics, .* \(20 for lag\), total lag 200 records`,
		func(ctx context.Context, b *Broker, logf Logf) error {
			slowest, err := s.Run(ctx, b, logf)
			if slowest > 20*time.Second {
				t.Errorf("a scrape took %v", slowest)
			}
			return err
		})
}
