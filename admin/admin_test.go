package admin

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
)

// fixedShard always shows the same picture.
type fixedShard struct{ sample *ShardSample }

func (f fixedShard) ShardSample() *ShardSample { return f.sample }

// shardOf is a source that always shows what a function has filled in.
func shardOf(fill func(*shard.Snapshot)) ShardSource {
	s := &shard.Snapshot{}
	fill(s)
	return fixedShard{&ShardSample{Snapshot: s}}
}

func fixedNode() NodeSample { return NodeSample{MemoryLimitBytes: 1 << 30} }

var seriesLine = regexp.MustCompile(`^([a-zA-Z_:][a-zA-Z0-9_:]*)(\{(?:[a-zA-Z_][a-zA-Z0-9_]*="(?:[^"\\\n]|\\["\\n])*",? ?)*\})? (\S+)$`)

// parsePage checks a page and returns its series. Families of this broker come
// with their type, all in one place, no series twice.
func parsePage(t *testing.T, b []byte) map[string]float64 {
	t.Helper()
	series := make(map[string]float64)
	done := make(map[string]bool)
	current := ""
	lines := bufio.NewScanner(bytes.NewReader(b))
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		line := lines.Text()
		if name, ok := strings.CutPrefix(line, "# TYPE "); ok {
			current, _, _ = strings.Cut(name, " ")
			if done[current] {
				t.Fatalf("family %s is in two places", current)
			}
			done[current] = true
			continue
		}
		if strings.HasPrefix(line, "#") || line == "" {
			continue
		}
		m := seriesLine.FindStringSubmatch(line)
		if m == nil {
			t.Fatalf("not a series: %q", line)
		}
		value, err := strconv.ParseFloat(m[3], 64)
		if err != nil {
			t.Fatalf("not a value: %q", line)
		}
		if strings.HasPrefix(m[1], "pulsemq_") && !strings.HasPrefix(m[1], "pulsemq_admin_") &&
			!strings.HasPrefix(m[1], current) {
			t.Fatalf("series %s is in family %s", m[1], current)
		}
		if _, twice := series[m[1]+m[2]]; twice {
			t.Fatalf("series %s%s is there twice", m[1], m[2])
		}
		series[m[1]+m[2]] = value
	}
	return series
}

func samplePartitions(topics, partitions int, name func(int) string) []shard.PartitionSnapshot {
	var list []shard.PartitionSnapshot
	for i := range topics {
		for n := range partitions {
			list = append(list, shard.PartitionSnapshot{
				Topic: name(i), Number: core.PartitionNumber(n),
				PartitionStats: port.PartitionStats{MessagesIn: 2, BytesIn: 20, MessagesOut: 3,
					BytesOut: 30},
				HighWatermark: 2, LogEndOffset: 2, SizeBytes: 100, Producers: 1,
			})
		}
	}
	return list
}

// The page is valid whatever topics are called.
func TestMetricsPageIsValid(t *testing.T) {
	names := []string{"../x", "a/b", "nul\x00", "", "line\nbreak", `quo"te\`, "\u202eright to left",
		"\xff\xfe", strings.Repeat("long", 1000), `a"} 1` + "\nother 2"}
	write := netio.NewLatency()
	_ = write.RecordValue(5e6)
	m := NewMetrics(MetricsOptions{
		PerTopic: true, Node: fixedNode,
		Shards: []ShardSource{
			shardOf(func(s *shard.Snapshot) {
				s.MessagesIn, s.Write.Histogram, s.UnsyncedNanos = 7, write, 5e8
				s.Store.Amplification = 2
				s.Partitions = samplePartitions(len(names), 2, func(i int) string {
					return names[i]
				})
			}),
			shardOf(func(s *shard.Snapshot) { s.Shard, s.MessagesIn = 1, 9 }),
			fixedShard{nil},
		},
	})
	var b bytes.Buffer
	if err := m.Write(&b); err != nil {
		t.Fatal(err)
	}
	series := parsePage(t, b.Bytes())
	for name, want := range map[string]float64{
		`pulsemq_messages_produced_total{shard="0"}`:               7,
		`pulsemq_messages_produced_total{shard="1"}`:               9,
		`pulsemq_write_amplification{shard="0"}`:                   2,
		`pulsemq_at_risk_seconds{shard="0"}`:                       0.5,
		`pulsemq_topic_size_bytes{topic="../x"}`:                   200,
		`pulsemq_topic_messages_produced_total{topic="quo\"te\\"}`: 4,
		`pulsemq_partition_size_bytes{topic="a/b",partition="1"}`:  100,
		`pulsemq_partitions`:                                       20,
		`pulsemq_memory_limit_bytes`:                               1 << 30,
		`pulsemq_latency_seconds_count{stage="write"}`:             1,
	} {
		if got, ok := series[name]; !ok || got != want {
			t.Errorf("%s = %v (%v), want %v", name, got, ok, want)
		}
	}
	if p99 := series[`pulsemq_latency_seconds{stage="write",quantile="0.99"}`]; p99 < 0.0049 ||
		p99 > 0.0051 {
		t.Errorf("p99 is %v", p99)
	}
	if _, ok := series["process_resident_memory_bytes"]; !ok {
		t.Error("the process is not shown")
	}
}

// However many topics and partitions there are, the page is bounded, and what has
// no series of its own is in the sums.
func TestMetricsPageIsBounded(t *testing.T) {
	name := func(i int) string { return fmt.Sprintf("t%06d", i) }
	m := NewMetrics(MetricsOptions{PerTopic: true, Shards: []ShardSource{
		shardOf(func(s *shard.Snapshot) { s.Partitions = samplePartitions(1500, 10, name) }),
	}})
	var b bytes.Buffer
	if err := m.Write(&b); err != nil {
		t.Fatal(err)
	}
	series := parsePage(t, b.Bytes())
	topics, partitions := 0, 0
	for name := range series {
		if strings.HasPrefix(name, "pulsemq_topic_size_bytes{") {
			topics++
		}
		if strings.HasPrefix(name, "pulsemq_partition_size_bytes{") {
			partitions++
		}
	}
	if topics != topicSeriesMax+1 || partitions != partitionSeriesMax {
		t.Errorf("%d topics and %d partitions have series", topics, partitions)
	}
	if got := series[`pulsemq_topic_size_bytes{topic="(others)"}`]; got != 500*10*100 {
		t.Errorf("the others have %v bytes", got)
	}
	if got := series[`pulsemq_partitions_without_series`]; got != 5000 {
		t.Errorf("%v partitions have no series, want 5000", got)
	}
	m.options.PerTopic = false
	b.Reset()
	if err := m.Write(&b); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(b.Bytes(), []byte("topic=")) {
		t.Error("topics are shown although they are not wanted")
	}
}

func BenchmarkMetricsPage(b *testing.B) {
	m := NewMetrics(MetricsOptions{PerTopic: true, Shards: []ShardSource{
		shardOf(func(s *shard.Snapshot) {
			s.Partitions = samplePartitions(10, 1000,
				func(i int) string { return fmt.Sprint("topic", i) })
		}),
	}})
	for b.Loop() {
		if err := m.Write(io.Discard); err != nil {
			b.Fatal(err)
		}
	}
}

// Quantiles speak of the last minutes, counts of the whole time.
func TestLatencyWindow(t *testing.T) {
	var l latencies
	h := netio.NewLatency()
	now := time.Unix(1000, 0)
	at := func() (p50, count float64) {
		p := newPage()
		l.write(p, "x", now, h, nil)
		var b bytes.Buffer
		if err := p.write(&b); err != nil {
			t.Fatal(err)
		}
		series := parsePage(t, b.Bytes())
		return series[`pulsemq_latency_seconds{stage="x",quantile="0.5"}`],
			series[`pulsemq_latency_seconds_count{stage="x"}`]
	}
	if p50, count := at(); !math.IsNaN(p50) || count != 0 {
		t.Fatalf("p50 %v of nothing", p50)
	}
	for range 100 {
		_ = h.RecordValue(1e9)
	}
	if p50, count := at(); p50 < 0.9 || count != 100 {
		t.Fatalf("p50 %v of %v", p50, count)
	}
	for range 3 {
		now = now.Add(latencyWindow)
		at()
	}
	for range 10 {
		_ = h.RecordValue(1e6)
	}
	if p50, count := at(); p50 > 0.002 || count != 110 {
		t.Fatalf("p50 %v of %v: old values still count", p50, count)
	}
}

// adminPort starts an admin port on a free port.
func adminPort(t *testing.T, o Options) string {
	t.Helper()
	o.Config.Host = "127.0.0.1"
	o.Log = slog.New(slog.DiscardHandler)
	if o.Metrics == nil {
		o.Metrics = NewMetrics(MetricsOptions{})
	}
	if o.Health == nil {
		o.Health = NewHealth()
	}
	a := New(o)
	if err := a.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return "http://" + a.Address().String()
}

func get(t *testing.T, url string) (int, []byte) {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, b
}

func TestHealth(t *testing.T) {
	sick := errors.New("a shard stands still")
	var problem error
	health := NewHealth(func() error { return problem })
	url := adminPort(t, Options{Health: health})
	if status, _ := get(t, url+"/healthz"); status != 200 {
		t.Errorf("alive: %d", status)
	}
	status, b := get(t, url+"/readyz")
	var p Progress
	if err := json.Unmarshal(b, &p); err != nil || status != 503 || p.Ready ||
		p.Stage != "starting" {
		t.Errorf("at the start: %d %s", status, b)
	}
	health.SetProgress(Progress{Stage: "opening partitions", PartitionsDone: 3,
		PartitionsTotal: 10})
	if status, b := get(t, url+"/readyz"); status != 503 ||
		!strings.Contains(string(b), `"partitions_done":3`) {
		t.Errorf("under way: %d %s", status, b)
	}
	health.Serve(func() int { return 12 })
	if status, b := get(t, url+"/readyz"); status != 200 ||
		!strings.Contains(string(b), `"partitions_done":12,"partitions_total":12`) {
		t.Errorf("ready: %d %s", status, b)
	}
	health.WatchCluster(func() string { return "no controller" })
	if status, b := get(t, url+"/readyz"); status != 503 || !health.Progress().Ready ||
		!strings.Contains(string(b), `"reason":"no controller"`) {
		t.Errorf("out of touch: %d %s", status, b)
	}
	health.Stop()
	if status, b := get(t, url+"/readyz"); status != 503 ||
		!strings.Contains(string(b), `"stage":"stopping"`) {
		t.Errorf("stopping: %d %s", status, b)
	}
	problem = sick
	if status, b := get(t, url+"/healthz"); status != 503 ||
		!strings.Contains(string(b), sick.Error()) {
		t.Errorf("sick: %d %s", status, b)
	}
}

func TestAdminPaths(t *testing.T) {
	closed, open := adminPort(t,
		Options{Settings: []core.ConfigValue{{Name: "broker.shards", Value: "7"}}}), adminPort(t,
		Options{Config: core.AdminConfig{Pprof: true}})
	for _, x := range []struct {
		url    string
		status int
		want   string
	}{
		{closed + "/", 200, "/metrics"},
		{closed + "/version", 200, core.Version},
		{closed + "/config", 200, `"broker.shards":"7"`},
		{closed + "/none", 404, ""},
		{closed + "/debug/pprof/", 404, ""},
		{open + "/debug/pprof/", 200, "goroutine"},
		{open + "/metrics", 200, "pulsemq_info"},
	} {
		status, b := get(t, x.url)
		if status != x.status || !strings.Contains(string(b), x.want) {
			t.Errorf("%s: %d %.200s", x.url, status, b)
		}
	}
	response, err := http.Post(closed+"/metrics", "text/plain", nil)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST: %d", response.StatusCode)
	}
}

func TestAdminListenError(t *testing.T) {
	url := adminPort(t, Options{})
	port, _ := strconv.Atoi(url[strings.LastIndex(url, ":")+1:])
	a := New(Options{Config: core.AdminConfig{Host: "127.0.0.1", Port: port},
		Metrics: NewMetrics(MetricsOptions{}), Health: NewHealth(),
		Log: slog.New(slog.DiscardHandler)})
	if err := a.Start(); err == nil || !strings.Contains(err.Error(), "admin.port") ||
		!strings.Contains(err.Error(), "choose another address with --admin HOST:PORT") {
		t.Fatalf("got %v, want an error that names admin.port", err)
	}
}

// Threads tell of their start by themselves; one that is late must not take back
// that the broker serves.
func TestReadyIsFinal(t *testing.T) {
	h := NewHealth()
	h.SetProgress(Progress{Stage: "ready", Ready: true})
	h.SetProgress(Progress{Stage: "listening"})
	if p := h.Progress(); !p.Ready {
		t.Errorf("a late word of the start made the broker unready: %+v", p)
	}
}

// fixedServer is a server that has counted already.
type fixedServer []*netio.Stats

func (s fixedServer) Stats() []*netio.Stats       { return s }
func (s fixedServer) ConnectionsRejected() uint64 { return 2 }
func (s fixedServer) AcceptFailures() uint64      { return 0 }

// The page shows what the reactors did together, failures by code among it.
func TestMetricsOfServer(t *testing.T) {
	one := &netio.Stats{Connections: 1, ConnectionsOpened: 4, Producers: 1, FramesReceived: 6,
		Produce: netio.NewLatency(), Fetch: netio.NewLatency(), Other: netio.NewLatency()}
	two := &netio.Stats{Connections: 2, ConnectionsOpened: 5, Consumers: 1, FramesReceived: 1,
		Produce: netio.NewLatency(), Fetch: netio.NewLatency(), Other: netio.NewLatency()}
	two.Failures[proto.CodeInvalidPartition] = 1
	for _, h := range []*hdrhistogram.Histogram{one.Produce, one.Produce, two.Produce, one.Fetch} {
		if err := h.RecordValue(5000); err != nil {
			t.Fatal(err)
		}
	}
	url := adminPort(t, Options{Metrics: NewMetrics(MetricsOptions{Server: fixedServer{one, two}})})
	_, b := get(t, url+"/metrics")
	series := parsePage(t, b)
	for name, want := range map[string]float64{
		`pulsemq_connections`:                                      3,
		`pulsemq_connections_opened_total`:                         9,
		`pulsemq_connections_refused_total`:                        2,
		`pulsemq_producers`:                                        1,
		`pulsemq_consumers`:                                        1,
		`pulsemq_frames_received_total`:                            7,
		`pulsemq_request_failures_total{code="INVALID_PARTITION"}`: 1,
		`pulsemq_request_failures_total{code="INTERNAL"}`:          0,
		`pulsemq_latency_seconds_count{stage="produce"}`:           3,
		`pulsemq_latency_seconds_count{stage="fetch"}`:             1,
	} {
		if got, ok := series[name]; !ok || got != want {
			t.Errorf("%s = %v (%v), want %v", name, got, ok, want)
		}
	}
}
