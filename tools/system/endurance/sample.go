package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// brokerWork lists the counters that prove that the brokers' background work runs.
var brokerWork = []struct{ name, metric, label string }{
	{"segments removed", "pulsemq_segments_removed_total", ""},
	{"messages compacted", "pulsemq_compaction_removed_total", ""},
	{"bytes offloaded", "pulsemq_remote_offloaded_bytes_total", ""},
	{"bucket reads", "pulsemq_remote_cache_misses_total", ""},
	{"transactions aborted", "pulsemq_transactions_total", `outcome="aborted"`},
}

type sampler struct {
	*deployment
	load    *load
	began   time.Time
	now     time.Duration // when the current sample started
	history history

	cpuSeconds map[string]point           // by server
	pages      map[string]process.Metrics // each server's last successful scrape
	objects    map[string]bool            // the data objects that the bucket has ever had
}

func newSampler(d *deployment, l *load) *sampler {
	return &sampler{deployment: d, load: l, began: time.Now(), cpuSeconds: map[string]point{},
		pages: map[string]process.Metrics{}, objects: map[string]bool{}}
}

// record adds a value to the history, unless it could not be read.
func (s *sampler) record(subject string, m *measure, value float64, err error) {
	if err != nil {
		log.Printf("%s: no sample of %s: %.200v", subject, m.name, err)
		value = math.NaN()
	}
	s.history.add(subject, m, point{s.now, value})
}

func (s *sampler) sample(ctx context.Context) {
	s.now = time.Since(s.began)
	for _, p := range s.servers {
		ctx, cancel := context.WithTimeout(ctx, patience/4)
		s.sampleProcess(p)
		if s.sampleMetrics(ctx, p); p.client != nil {
			s.sampleDisk(ctx, p)
			s.sampleAlerts(ctx, p)
		}
		cancel()
	}
	s.sampleBucket()
	for _, w := range brokerWork {
		var total float64
		for _, page := range s.pages {
			value, _ := page.Sum(w.metric, w.label) // a counter that no server has fails as stalled
			total += value
		}
		s.record("work", work(w.name), total, nil)
	}
	counts := s.load.counts()
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		s.record("work", work(name), float64(counts[name]), nil)
	}
	s.history.print(os.Stdout, s.now, s.servers, "bucket", "work")
}

func (s *sampler) sampleProcess(p server) {
	const userTicks, systemTicks, residentPages, ticksPerSecond = 11, 12, 21, 100 // see proc_pid_stat(5)
	dir := fmt.Sprint("/proc/", p.PID())
	open, err := os.ReadDir(dir + "/fd")
	s.record(p.name, descriptors, float64(len(open)), err)

	stat, err := os.ReadFile(dir + "/stat")
	_, rest, _ := strings.Cut(string(stat), ") ")
	fields := map[int]float64{}
	for i, text := range strings.Fields(rest) {
		fields[i], _ = strconv.ParseFloat(text, 64)
	}
	s.record(p.name, resident, fields[residentPages]*float64(os.Getpagesize())/mib, err)
	before, now := s.cpuSeconds[p.name], point{time.Since(s.began), (fields[userTicks] + fields[systemTicks]) / ticksPerSecond}
	s.cpuSeconds[p.name] = now
	s.record(p.name, cpu, 100*(now.value-before.value)/(now.at-before.at).Seconds(), err)
}

func get(ctx context.Context, p server, path string) (string, error) {
	r, err := process.Request(ctx, p.url, "GET "+path, nil)
	if err == nil && r.Code != 200 && !r.Matches(`503 "findings"`) {
		err = fmt.Errorf("GET %s: %s", path, r)
	}
	return r.Output, err
}

// download is like get, and also keeps the last response of every minute.
func (s *sampler) download(ctx context.Context, p server, path, extension string) (string, error) {
	body, err := get(ctx, p, path)
	if err != nil {
		return "", err
	}
	name := fmt.Sprintf("%s-%03d.%s", p.name, s.now/time.Minute, extension)
	return body, os.WriteFile(filepath.Join(s.dir, "samples", name), []byte(body), 0o600)
}

func (s *sampler) sampleMetrics(ctx context.Context, p server) {
	text, err := s.download(ctx, p, "/metrics", "metrics")
	page, parseErr := process.ParseMetrics(text)
	if err = errors.Join(err, parseErr); err == nil {
		s.pages[p.name] = page
	}
	s.record(p.name, series, float64(len(page)), err)
	metric := func(subject string, m *measure, name string, unit float64) {
		value, err := page.Sum(name)
		s.record(subject, m, value/unit, err)
	}
	metric(p.name, goroutines, "go_goroutines", 1)
	if p.client == nil {
		metric(p.name, mirrorHeap, "go_gc_heap_live_bytes", mib)
		metric("work", work("messages mirrored"), "pulsectl_mirror_messages_total", 1)
		copiedAt, err := page.Sum("pulsectl_mirror_group_offsets_timestamp_seconds")
		s.record("work", work("seconds of offsets mirrored"), max(0, copiedAt-float64(s.began.Unix())), err)
		return
	}
	state, err := page.Sum("pulsemq_state_memory_bytes")
	reserved, _ := page.Sum("pulsemq_state_memory_bytes", `kind="tiering"`) // a constant that would dwarf the rest
	s.record(p.name, stateMemory, (state-reserved)/mib, err)
	metric(p.name, payloads, "pulsemq_arena_in_use_bytes", mib)
	metric(p.name, groupCount, "pulsemq_groups", 1)
	live, err := s.liveHeap(ctx, p)
	s.record(p.name, heap, live/mib, err)
}

// liveHeap returns the size of a broker's heap right after a garbage collection, and saves a profile.
func (s *sampler) liveHeap(ctx context.Context, p server) (bytes float64, err error) {
	if _, err := get(ctx, p, "/debug/pprof/heap?gc=1"); err != nil { // pools take two collections
		return 0, err
	}
	text, err := s.download(ctx, p, "/debug/pprof/heap?gc=1&debug=1", "heap")
	if err == nil {
		_, rest, _ := strings.Cut(text, "# HeapAlloc =")
		_, err = fmt.Sscan(rest, &bytes)
	}
	return bytes, err
}

// sampleAlerts counts the critical alerts. Temporary topics and groups are abandoned on purpose, so theirs
// don't count.
func (s *sampler) sampleAlerts(ctx context.Context, p server) {
	var health struct {
		Findings []struct{ Alarm, Severity, Subject string }
	}
	body, err := get(ctx, p, "/api/v1/health")
	if err == nil {
		err = json.Unmarshal([]byte(body), &health)
	}
	var firing []string
	for _, f := range health.Findings {
		if f.Severity == "act" && !strings.Contains(f.Subject, temporary) {
			firing = append(firing, f.Alarm+" "+f.Subject)
		}
	}
	if s.record(p.name, alerts, float64(len(firing)), err); len(firing) > 0 {
		log.Printf("%s: critical alerts: %s", p.name, strings.Join(firing, ", "))
	}
}
