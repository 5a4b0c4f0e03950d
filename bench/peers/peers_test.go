package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/peers/nats"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A peer starts this program again as its server. In tests, this program is the test binary.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "serve-") {
		main()
		return
	}
	os.Exit(m.Run())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, want := range parts {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}

// newSeries returns a series with short runs. Its processes must be started in a nested fixture.
func newSeries(t *testing.T, runs int) *series {
	return &series{duration: 100 * time.Millisecond, streams: []int{2}, fixture: &fixture{dir: t.TempDir(),
		driver: &driver{runs: runs, log: io.Discard, settings: process.Small, report: new(report.Comparison)}}}
}

// addPeer registers a peer for one test.
func addPeer(t *testing.T, key string, measure func(context.Context, *turn) (outcome, error)) {
	before := peers
	t.Cleanup(func() { peers = before })
	peers = append(slices.Clone(peers), peer{key, key, func(_ context.Context, turn *turn) (measureFunc, error) {
		return func(ctx context.Context, _ shape) (outcome, error) { return measure(ctx, turn) }, nil
	}})
}

func TestThresholdsCompareFastestEntriesWithinEachRun(t *testing.T) {
	script := func(key string, values ...int64) {
		calls := map[int]int{}
		addPeer(t, key, func(_ context.Context, turn *turn) (outcome, error) {
			n := values[calls[turn.partitions]]
			calls[turn.partitions]++
			return outcome{Acked: n * int64(turn.partitions), Took: time.Second, P50: time.Duration(n * 1e6)}, nil
		})
	}
	script("a", 20, 80, 60)
	script("b", 5, 10, 60)
	script("silent", 0)
	stopped := 0
	addPeer(t, "broken", func(_ context.Context, turn *turn) (outcome, error) {
		turn.stops = append(turn.stops, func() error { stopped++; return nil })
		return outcome{Acked: 1}, errors.New("lost a message")
	})
	s := newSeries(t, 3)
	check(t, s.run(t.Context(), contest{name: "c", entries: append(entries("a b broken silent", 1), entry{"b", 2}),
		thresholds: []threshold{{figureRate, "a", "/", "b", report.AtLeast(2)}, {"p50", "a", "-", "b", report.AtMost(1)},
			{"p50", "a", "", "a", report.AtMost(60)}, {figureRate, "a", "/", "broken", report.AtLeast(1)}}}))
	var got []string
	for _, f := range s.report.Row("c").Figures {
		got = append(got, fmt.Sprint(f.What, " ", f.Values, *f.Held))
	}
	want := []string{"rate, a / b [2 4 0.5] true", "p50, a - b [15 70 0] false", "p50, a [20 80 60] true"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	wantIn(t, s.report.Row("c: broken, 1 partitions").Skipped, "lost a message")
	wantIn(t, s.report.Row("c: silent, 1 partitions").Skipped, "nothing was acknowledged")
	if left, err := os.ReadDir(s.dir); err != nil || len(left) > 0 || stopped != 1 {
		t.Errorf("want no files and one stop of the failed peer, got %v (%v) and %d", left, err, stopped)
	}
}

func figureValues(figures []report.Figure) (text string) {
	for _, f := range figures {
		text += fmt.Sprintln(f.What, f.Values)
	}
	return text
}

func TestContestsReportEveryPeersWarmupSeparately(t *testing.T) {
	for _, key := range []string{"a", "b"} {
		addPeer(t, key, func(_ context.Context, turn *turn) (outcome, error) {
			if turn.newTopic() == "peers-1" {
				return outcome{Acked: 10, Took: time.Second, P50: 20e6, P99: 240e6}, nil
			}
			return outcome{Acked: 100, Took: time.Second, P50: 1e6, P99: 6e6}, nil
		})
	}
	s, c := newSeries(t, 2), contest{name: "c", entries: entries("a b", 1)}
	s.warmup = time.Second
	check(t, s.run(t.Context(), c))
	for _, e := range c.entries {
		row := s.report.Row(c.row(e))
		wantIn(t, figureValues(row.Warmup), "rate [10 10]", "p50 [20 20]", "p99 [240 240]")
		wantIn(t, figureValues(row.Figures), "rate [100 100]", "p50 [1 1]", "p99 [6 6]")
	}
}

func TestDiscardedRunsLeaveNoFigures(t *testing.T) {
	var attempt int64
	addPeer(t, "a", func(_ context.Context, turn *turn) (outcome, error) {
		if turn.newTopic() == "peers-1" {
			attempt++
		}
		return outcome{Acked: attempt, Took: time.Second}, nil
	})
	s, c := newSeries(t, 2), contest{name: "c", entries: entries("a", 1)}
	s.warmup = time.Second
	s.steal.Meter = func() func() float64 { return func() float64 { return float64(attempt % 2) } }
	check(t, s.run(t.Context(), c))
	row := s.report.Row(c.row(c.entries[0]))
	wantIn(t, figureValues(row.Warmup), "rate [2 4]")
	wantIn(t, figureValues(row.Figures), "rate [2 4]")
	wantIn(t, new(results).measuredApart(s.report.Environment), "over 10% CPU steal time: 2 discarded, 0 kept")
}

func TestZeroBaselineHasNoRatio(t *testing.T) {
	d := newSeries(t, 1).driver
	for row, baseline := range map[string]float64{"zero": 0, "two": 2} {
		d.record(row, "a", "", 1)
		d.record(row, "b", "", baseline)
	}
	d.addRatios("a", "b")
	if err := d.report.WriteJSON(io.Discard); err != nil || !slices.Equal(d.values("two", "a / b"), []float64{0.5}) {
		t.Errorf("want valid JSON and one ratio, got %v and %+v", err, d.report.Rows)
	}
}

func TestLowDiskSpaceEndsATrial(t *testing.T) {
	addPeer(t, "endless", func(ctx context.Context, _ *turn) (outcome, error) {
		<-ctx.Done()
		return outcome{}, errors.New("killed")
	})
	s := newSeries(t, 1)
	s.keepFree = 1 << 62
	if err := s.run(t.Context(), contest{entries: entries("endless", 1)}); !errors.Is(err, errDiskShort) {
		t.Errorf("got %v, want %v", err, errDiskShort)
	}
}

func TestMessageMissingFromJetStreamIsFound(t *testing.T) {
	check(t, newSeries(t, 1).nested(func(f *fixture) error {
		addresses, err := (&turn{fixture: f, nodes: 3}).startNATS(nats.SyncDefault)
		if err != nil {
			return err
		}
		streams, err := nats.Create(t.Context(), addresses, "s", 2, false)
		if err != nil {
			return err
		}
		published, err := streams.Singles(t.Context(),
			nats.Load{RecordBytes: 64, Connections: 3, InFlight: 4, Duration: 20 * time.Millisecond})
		if err == nil {
			published.ByCounter[1]++
			wantIn(t, fmt.Sprint(streams.Verify(t.Context(), published)), "producer 1")
		}
		return err
	}))
}

// This is an end-to-end run like make bench-peers. Kafka takes part if KAFKA_CLIENTS names its directory.
func TestEveryPeerDriverRuns(t *testing.T) {
	programs, out, clients := processtest.Programs(t), t.TempDir(), os.Getenv("KAFKA_CLIENTS")
	chosen, rows := "batches,one-2:sync,burst:none,clients:batch,singles:echo+nats+nats-always", 8
	if clients != "" {
		chosen, rows = chosen+",one-1:kafka-flush,burst:kafka,clients:kafka", rows+3
	}
	t.Chdir("../..")
	var log bytes.Buffer
	err := run(t.Context(), []string{"-programs", programs, "-dir", t.TempDir(), "-out", out, "-clients", clients,
		"-runs", "1", "-duration", "100ms", "-warmup", "0", "-jvm-warmup", "0", "-rest", "0", "-streams", "2",
		"-contests", chosen, "-keep-free", "1MiB", "-burst", "8MiB",
		"-set", "storage.journal-size=16MiB,storage.journal-file-size=4MiB"}, &log, &log)
	page := read(t, out, "peers.md")
	if err != nil || strings.Count(page, "| rate |") != rows {
		t.Fatalf("want %d rates, got %v and\n%s", rows, err, &log)
	}
	wantIn(t, page, "bin/peers -burst=8MiB", "PulseMQ, sync", "rate, sync / nats-fast", "no-op server", "| NATS 2.")
	name, _ := os.Hostname()
	for _, secret := range []string{programs, out, name, "127.0.0.1"} {
		// A short host name may be part of a longer word.
		word := regexp.MustCompile(`\W` + regexp.QuoteMeta(secret) + `\W`)
		if secret != "" && word.MatchString(page+read(t, out, "peers.json")) {
			t.Errorf("the report reveals %s", secret)
		}
	}
}

func TestFixedRateAndTransactionsOnPulseMQ(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("CPU time is measured on Linux only")
	}
	s := newSeries(t, 2)
	s.programs = processtest.Programs(t)
	check(t, s.nested(func(f *fixture) error {
		broker, err := f.startPulseMQ(t.Context())
		for run := 0; run < f.runs && err == nil; run++ {
			err = runNative(t.Context(), broker.Address, 5, (&transactions{fixture: f}).recorder(namePulseMQ))
		}
		if err != nil {
			return err
		}
		return fixedRate{1000, 7}.compare(t.Context(), f, s.duration, s.duration, rateSide{namePulseMQ, broker})
	}))
	wantIn(t, figureValues(s.report.Row("1000/s on 7 partitions, end-to-end p99").Warmup), "rate, PulseMQ", "p99, PulseMQ")
	const transaction = "Go SDK, transaction with a job"
	for _, row := range []string{"1000/s on 7 partitions, end-to-end p99", transaction} {
		if got := s.values(row, namePulseMQ); len(got) != 2 || slices.Min(got) <= 0 {
			t.Errorf("%s: got %v, want a time for each of two runs", row, got)
		}
	}
	want := report.Ratios(s.values(transaction, namePulseMQ), s.values("Go SDK, plain send", namePulseMQ))
	got := s.values(transaction, "relative to a plain send")
	if !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a/b-1) < 1e-9 }) {
		t.Errorf("got the ratios %v, want %v", got, want)
	}
}

func TestQueueLoadsOnPulseMQ(t *testing.T) {
	s := newSeries(t, 1)
	s.programs = processtest.Programs(t)
	s.record(queueRow(1, queueLive), nameRabbitMQ, "", 1000)
	suite := queueSuite{queues: 2, window: 10, backlog: 100, duration: s.duration}
	check(t, suite.measure(t.Context(), s.fixture, 1, namePulseMQ, suite.startPulseMQ))
	wantIn(t, figureValues(s.report.Row(queueRow(1, queueLive)).Warmup), "rate, PulseMQ")
	for _, workload := range queueWorkloads {
		if got := s.values(queueRow(1, workload), namePulseMQ); len(got) != 1 || got[0] <= 0 {
			t.Errorf("%s: got %v, want one positive value", workload, got)
		}
	}
}

func TestInvalidFlagsAreReported(t *testing.T) {
	programs := t.TempDir()
	write(t, filepath.Join(programs, "pulsemq"), "")
	for args, want := range map[string][]string{
		"-runs 0 -duration 0 -rest -1s": {"-runs 0", "-duration 0s", "-rest -1s"},
		"-programs nowhere":             {"make build"},
		"flood":                         {`"flood"`, "kafka-rate"},
		"-streams x -burst 1 -contests none,burst:nats,clients -peers kafka,other": {"-streams", "-burst",
			"-contests none", "[nats]", "tools/system/kafka/install", "peer other"},
	} {
		err := run(t.Context(), append([]string{"-programs", programs, "-dir", programs}, strings.Fields(args)...),
			io.Discard, io.Discard)
		wantIn(t, fmt.Sprint(err), want...)
	}
}

func TestContestsAreDocumentedAndHaveTheirPeers(t *testing.T) {
	for _, c := range newSeries(t, 1).contests() {
		wantIn(t, read(t, "README.md"), "`"+c.name+"`")
		var keys []string
		for _, e := range c.entries {
			keys = append(keys, peerOf(e.key).key)
		}
		for _, th := range c.thresholds {
			if !slices.Contains(keys, th.ours) || !slices.Contains(keys, th.theirs) {
				t.Errorf("%s lacks %s or %s", c.name, th.ours, th.theirs)
			}
		}
	}
}
