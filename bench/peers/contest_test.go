package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/peers/nats"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// A peer starts this program again as its server; in tests this program is the test.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve-nats" {
		main()
	}
	os.Exit(m.Run())
}

// scripted is a peer that records its calls.
type scripted struct {
	calls []string
	acked int64
	fail  string // the call that fails
}

func (s *scripted) call(name string) error {
	s.calls = append(s.calls, name)
	if name == s.fail {
		return errors.New(name + " fails")
	}
	return nil
}

func (s *scripted) Start(context.Context, string) error     { return s.call("start") }
func (s *scripted) Prepare(context.Context, Workload) error { return s.call("prepare") }
func (s *scripted) Publish(_ context.Context, w Workload) (Outcome, error) {
	return Outcome{Acked: s.acked, Took: w.Duration}, s.call("publish")
}
func (s *scripted) Verify(context.Context, Outcome) error { return s.call("verify") }
func (s *scripted) Stop() error                           { return s.call("stop") }

func settings(t *testing.T) Settings {
	return Settings{Dir: t.TempDir(), Runs: 1, Duration: time.Second, Streams: []int{2},
		Logf: t.Logf}
}

func TestTurnStopsWhatItStarted(t *testing.T) {
	s := settings(t)
	s.Warmup = time.Second
	p := &scripted{acked: 10}
	o, err := turn(t.Context(), s, p, Workload{Duration: 2 * time.Second})
	if err != nil || o.PerSecond() != 5 {
		t.Errorf("%v messages/s, %v", o.PerSecond(), err)
	}
	if want := []string{"start", "prepare", "publish", "verify", "prepare", "publish", "verify",
		"stop"}; !slices.Equal(p.calls, want) {
		t.Errorf("the calls are %v", p.calls)
	}
	for _, fail := range []string{"start", "prepare", "publish", "verify"} {
		p := &scripted{acked: 10, fail: fail}
		if _, err := turn(t.Context(), s, p, Workload{Duration: time.Second}); err == nil ||
			!strings.Contains(err.Error(), fail) || p.calls[len(p.calls)-1] != "stop" {
			t.Errorf("when %s fails: %v, the calls are %v", fail, err, p.calls)
		}
	}
	if _, err := turn(t.Context(), s, &scripted{}, Workload{Duration: time.Second}); err == nil {
		t.Error("a run that acknowledges nothing is one")
	}
	if left, err := os.ReadDir(s.Dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestBestOfANameIsHeldAgainstTheFloor(t *testing.T) {
	rate := func(n int64) func() Peer { return func() Peer { return &scripted{acked: n} } }
	c := Contest{
		Shape: Workload{Duration: time.Second},
		Contestants: []Contestant{{"a", "ours", 1, rate(1000)}, {"b", "theirs", 1, rate(10)},
			{"b", "theirs", 8, rate(200)}, {"c", "other", 1, rate(100)},
			{"d", "broken", 1, func() Peer { return &scripted{acked: 1, fail: "verify"} }}},
		Floors: []Floor{{"a", "b", rateTimes, 6}, {"a", "c", rateTimes, 6}},
	}
	s := settings(t)
	s.Runs = 3
	got, err := c.run(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	if got[1].Best || !got[2].Best || got[2].Ratio != 5 || got[2].FloorMet || !got[3].Best ||
		got[3].Ratio != 10 || !got[3].FloorMet || len(got[3].Rates) != 3 {
		t.Errorf("%+v", got)
	}
	if got[4].Failed == "" || got[4].Best {
		t.Errorf("a peer that does not verify has figures: %+v", got[4])
	}
	result := &Result{Runs: 3, Contests: []Table{{Workload: "a load", Standings: got}}}
	var text bytes.Buffer
	if err := errors.Join(result.WriteTable(&text), result.WriteMarkdown(&text)); err != nil {
		t.Fatal(err)
	}
	wantIn(t, text.String(), "| theirs | 8 partitions | 200 | 200 to 200 |",
		"| 5.00 x |\n", "| 10.00 x |\n", "a: at least 6 x  ", "5 x (5 to 5), not met",
		"10 x (10 to 10), met", "failed: verification failed")
}

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, want := range parts {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
}

// endless publishes until it is interrupted.
type endless struct{ scripted }

func (*endless) Publish(ctx context.Context, _ Workload) (Outcome, error) {
	<-ctx.Done()
	return Outcome{}, errors.New("killed")
}

func TestShortDiskEndsATurn(t *testing.T) {
	s, p := settings(t), new(endless)
	s.KeepFree = 1 << 62
	_, err := turn(t.Context(), s, p, Workload{Duration: time.Hour})
	if !errors.Is(err, errDiskShort) || !slices.Contains(p.calls, "stop") {
		t.Errorf("%v, the calls are %v", err, p.calls)
	}
}

func TestJetStreamTakesPart(t *testing.T) {
	for _, fast := range []bool{false, true} {
		for _, sync := range []string{nats.SyncAlways, nats.SyncDefault} {
			w := Workload{RecordBytes: 64, BatchRecords: 1, Connections: 3, InFlight: 4,
				Duration: 100 * time.Millisecond}
			o, err := turn(t.Context(), settings(t),
				&jetstream{sync: sync, streams: 2, nodes: 1, fast: fast},
				w)
			if err != nil || o.Acked == 0 {
				t.Errorf("sync %s, fast %v: %+v, %v", sync, fast, o, err)
			}
			if !fast && o.P50 == 0 {
				t.Errorf("sync %s: no latency", sync)
			}
		}
	}
}

func TestMessagesThatAreMissingAreFound(t *testing.T) {
	j := &jetstream{sync: nats.SyncDefault, streams: 2, nodes: 3}
	if err := j.Start(t.Context(), t.TempDir()); err != nil {
		t.Fatal(err)
	}
	defer j.Stop()
	w := Workload{RecordBytes: 64, Connections: 3, InFlight: 4, Duration: 20 * time.Millisecond}
	if err := j.Prepare(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	o, err := j.Publish(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	j.published.ByCounter[1]++
	if err := j.Verify(t.Context(), o); err == nil || !strings.Contains(err.Error(), "producer 1") {
		t.Errorf("one message that is not there: %v", err)
	}
}

// An end-to-end run with freshly built programs, like make bench-peers.
func TestOursTakesPart(t *testing.T) {
	programs, out := processtest.Programs(t), t.TempDir()
	const chosen = "batches,one-2:sync,burst:none,clients:batch,singles:echo"
	var table, log bytes.Buffer
	err := run(t.Context(), []string{"-programs", programs, "-dir", t.TempDir(), "-runs", "1",
		"-duration", "100ms", "-warmup", "0", "-streams", "1", "-contests", chosen,
		"-rest", "0", "-keep-free", "1MiB", "-burst", "8MiB",
		"-set", "storage.journal-size=16MiB,storage.journal-file-size=4MiB", "-out",
		out}, &table, &log)
	if err != nil {
		t.Fatalf("%v: %s", err, log.String())
	}
	text, err := os.ReadFile(filepath.Join(out, "peers.json"))
	if err != nil {
		t.Fatal(err)
	}
	var result Result
	if err := json.Unmarshal(text, &result); err != nil {
		t.Fatal(err)
	}
	if s := result.Contests[0].Standings; len(s) != 2 || s[0].Median <= 0 || s[1].Median <= 0 ||
		s[1].Failed != "" || !s[1].Best {
		t.Errorf("%+v", s)
	}
	page, err := os.ReadFile(filepath.Join(out, "peers.md"))
	if err != nil {
		t.Fatal(err)
	}
	name, _ := os.Hostname()
	for _, secret := range []string{programs, out, name, "127.0.0.1"} {
		if secret != "" && strings.Contains(string(page)+string(text), secret) {
			t.Errorf("%s names this machine: it says %s", "peers.md or peers.json", secret)
		}
	}
	wantIn(t, string(page), "bin/peers -burst=8MiB -contests="+chosen+" -duration=100ms")
	wantIn(t, table.String(), "PulseMQ, sync", "fast batch publish", "PulseMQ, none",
		"PulseMQ, batch", "no-op server")
}

func TestEveryFaultAtOnce(t *testing.T) {
	err := run(t.Context(), []string{"-programs", t.TempDir(), "-runs", "0", "-streams", "x",
		"-contests", "none,burst:nats", "-duration", "0", "-peers", "kafka,other", "-burst", "1",
		"-iggy", t.TempDir()}, new(bytes.Buffer), new(bytes.Buffer))
	for _, want := range []string{"-runs", "-streams", "-contests", "-duration", "make build",
		"with -kafka", "peer other", "-burst", "iggy-server", "brokers ([nats])"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not name %s", err, want)
		}
	}
}

func TestEveryContestIsDocumented(t *testing.T) {
	text, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range contests(settings(t)) {
		wantIn(t, string(text), "`"+c.Name+"`")
	}
}
