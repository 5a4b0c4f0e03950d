package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

// A fakeBroker delivers messages at once, except while it is stalled.
type fakeBroker struct {
	mu         sync.Mutex
	resumed    chan struct{} // closed unless the broker is stalled
	copies     func(number uint64) int
	deliveries chan uint64
}

func newFakeBroker() *fakeBroker {
	b := &fakeBroker{resumed: make(chan struct{}), copies: func(uint64) int { return 1 }, deliveries: make(chan uint64)}
	close(b.resumed)
	return b
}

// stall holds back all messages until its result is called.
func (b *fakeBroker) stall() (resume func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	resumed := make(chan struct{})
	b.resumed = resumed
	return sync.OnceFunc(func() { close(resumed) })
}

func (b *fakeBroker) flow() flow {
	return flow{consumers: []string{"fake"}, send: b.send, receive: func(ctx context.Context, arrived func(int, uint64)) error {
		for {
			select {
			case number := <-b.deliveries:
				arrived(0, number)
			case <-ctx.Done():
				return nil
			}
		}
	}}
}

func (b *fakeBroker) send(ctx context.Context, number uint64) error {
	b.mu.Lock()
	resumed := b.resumed
	b.mu.Unlock()
	select {
	case <-resumed:
	case <-ctx.Done():
	}
	for range b.copies(number) {
		select {
		case b.deliveries <- number:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func TestOutageEndsWithTheRecoveryOrAtTheLimit(t *testing.T) {
	const second = time.Second
	for _, c := range []struct {
		name            string
		stall           time.Duration // unless the node's return ends it
		outage, longest time.Duration
		stalled         bool
	}{
		{"unaffected", 0, 5 * second, 0, false},
		{"never late", 300 * time.Millisecond, 5 * second, 300 * time.Millisecond, false},
		{"recovers", 8 * second, 13 * second, 8 * second, false},
		{"recovers just in time", 28 * second, 30 * second, 28 * second, false},
		{"doesn't recover", time.Hour, 30 * second, 30 * second, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFakeBroker()
				resume := b.stall()
				defer time.AfterFunc(c.stall, resume).Stop()
				began := time.Now()
				var outage time.Duration
				check(t, withTraffic(t.Context(), []flow{b.flow()}, 100, func(ctx context.Context, tr traffic) error {
					stalled, err := tr.awaitOnTime(ctx, 5*second, 30*second)
					outage = time.Since(began)
					resume()
					synctest.Wait()
					if got := tr[0].take(); (len(stalled) > 0) != c.stalled || got.longest != c.longest ||
						(got.late > 0) != (c.longest > lateAfter) {
						t.Errorf("got %d stalled and %+v, want %v and a delay of %v", len(stalled), got, c.stalled, c.longest)
					}
					return err
				}))
				if outage != c.outage {
					t.Errorf("the outage lasted %v, want %v", outage, c.outage)
				}
			})
		})
	}
}

func TestLostAndRepeatedMessagesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker()
		b.copies = func(number uint64) int { return []int{1, 0, 0, 4, 1}[min(number, 4)] }
		check(t, withTraffic(t.Context(), []flow{b.flow()}, 10, func(ctx context.Context, tr traffic) error {
			time.Sleep(time.Second)
			err := tr.settle(ctx, time.Second)
			if got := tr[0].take(); got != (totals{lost: 2, repeats: 3}) {
				t.Errorf("got %+v, want 2 lost and 3 repeated", got)
			}
			if got := tr[0].take(); got != (totals{}) {
				t.Errorf("the next failure inherits %+v", got)
			}
			return err
		}))
	})
}

func TestStuckClientIsNotReportedAsLoss(t *testing.T) {
	for name, breakBroker := range map[string]func(*fakeBroker){
		"producer": func(b *fakeBroker) { b.stall() },
		"consumer": func(b *fakeBroker) { b.copies = func(uint64) int { return 0 } },
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newFakeBroker()
			breakBroker(b)
			err := withTraffic(t.Context(), []flow{b.flow()}, 10, func(ctx context.Context, tr traffic) error {
				return tr.settle(ctx, time.Second)
			})
			wantIn(t, fmt.Sprint(name, ": ", err), "fake: messages are still late")
		})
	}
}

func TestOnlySlowContendersShareTheMachine(t *testing.T) {
	var got []string
	for _, group := range planTrials(contenders, failures[:2]) {
		var trials []string
		for _, tr := range group {
			trials = append(trials, fmt.Sprint(tr.key, " ", len(tr.failures), " from ", tr.failures[0].key))
		}
		got = append(got, strings.Join(trials, ", "))
	}
	want := []string{"pulsemq 2 from kill", "sdks 2 from kill",
		"franz-go 2 from kill, kafka 2 from kill, nats 1 from kill, nats 1 from power-cut"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailedSendEndsTheTraffic(t *testing.T) {
	fl := newFakeBroker().flow()
	fl.send = func(context.Context, uint64) error { return errors.New("refused") }
	err := withTraffic(t.Context(), []flow{fl}, 10, func(ctx context.Context, _ traffic) error { return sleep(ctx, time.Hour) })
	wantIn(t, fmt.Sprint(err), "fake: send: refused")
}

func TestRelayReportsAcksAndDeliveries(t *testing.T) {
	l := language{name: "sh", title: "Shell", clients: []client{{command: `relay() {
		read -r key; printf '%s\n' "queue $key" "stream $key" "acked $key"; read -r key; echo "oops $2 $5"; }; relay`}}}
	check(t, newSeries(t, 1).nested(func(f *fixture) error {
		fl, err := l.startRelay(t.Context(), f, "brokers")
		check(t, err)
		var got []string
		ended := make(chan error)
		go func() {
			ended <- fl.receive(t.Context(), func(consumer int, number uint64) { got = append(got, fmt.Sprint(fl.consumers[consumer], " ", number)) })
		}()
		check(t, fl.send(t.Context(), 7))
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		wantIn(t, fmt.Sprint(fl.send(canceled, 8)), "canceled")
		wantIn(t, fmt.Sprint(<-ended), `printed "oops sh relay"`)
		if want := []string{"Shell queue 7", "Shell stream 7"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		return nil
	}))
}

func TestFailuresCheckTheirFlagsAndPrivileges(t *testing.T) {
	programs := t.TempDir()
	write(t, filepath.Join(programs, "pulsemq"), "")
	err := run(t.Context(), append([]string{"failures", "-programs", programs, "-dir", programs},
		strings.Fields("-contenders redis -failures flood -only perl -calm 1m")...), io.Discard, io.Discard)
	wantIn(t, fmt.Sprint(err), "-contenders redis: must be one of pulsemq,", "-failures flood", "-only perl", "-calm 1m0s")
	wantIn(t, fmt.Sprint(checkNetworkTools(1000)), "must run as root")
	for _, value := range []string{"", "1", networkNamespace()} {
		if t.Setenv(outerNetwork, value); inPrivateNetwork() {
			t.Errorf("with %s=%q, the suite would change this machine's network", outerNetwork, value)
		}
	}
}

// writeFailures writes a report in which the first stalled[KEY] nodes don't recover from the failure KEY.
func writeFailures(t *testing.T, dir, version string, stalled map[string]int, consumers ...string) {
	c := report.Comparison{Duration: 30, Environment: report.Environment{Version: version, CPUModel: "Test CPU"}}
	for _, consumer := range consumers {
		for _, fl := range failures {
			for node, delay := range []time.Duration{31 * time.Second, 400 * time.Millisecond, 20 * time.Millisecond} {
				strikeResult{row: fl.row(consumer), version: "Other 1.0", stalled: node < stalled[fl.key],
					totals: totals{longest: delay, lost: node / 2, repeats: node}}.record(&c, 200)
			}
		}
	}
	check(t, os.MkdirAll(dir, 0o777))
	check(t, report.WriteFile(filepath.Join(dir, "failures.json"), c.WriteJSON))
}

func TestFailureTablesShowNoDelayThatTheOutageCutShort(t *testing.T) {
	root, dir := copyDocuments(t), t.TempDir()
	writeFailures(t, filepath.Join(dir, "failures"), "1.1", nil, nameStream, nameQueue)
	check(t, publish(root, dir)) // the first section succeeds, although its table needs the second
	writeFailures(t, filepath.Join(dir, "failures_others"), "1.0", map[string]int{"power-cut": 1, "freeze": 2, "isolate": 3},
		nameFranz, nameKafkaFranz, nameJetStreamGo)
	var relays []string
	for _, l := range languages {
		relays = append(relays, l.relayName("stream"), l.relayName("queue"))
	}
	writeFailures(t, filepath.Join(dir, "failures_sdks"), "1.2", nil, relays...)
	check(t, publish(root, dir))
	wantIn(t, read(t, root, performance), "sends 200 messages a second", "| C# | 20 to 31,000 | 20 to 31,000 | 2 | 6 |",
		"| Kafka, franz-go | 20 to 31,000 | 20 to 400; 1 of 3 unrecovered | 20; 2 of 3 unrecovered | 3 of 3 unrecovered | 4 | 12 |",
		"ended after 30 s", "PulseMQ 1.1 on 0 cores (Test CPU).\nThe last three rows were measured on", "PulseMQ 1.0 ", "PulseMQ 1.2 ")

	writeFailures(t, filepath.Join(dir, "failures_others"), "1.0", nil, nameFranz, nameKafkaFranz)
	wantIn(t, fmt.Sprint(publish(root, dir)), "no figure", nameJetStreamGo)
}
