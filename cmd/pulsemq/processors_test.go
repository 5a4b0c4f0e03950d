package main

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
)

func TestThreadLayout(t *testing.T) {
	const cluster = "cluster.listen=127.0.0.1:9190"
	for _, c := range []struct {
		cpus     int
		settings string
		quota    bool
		threads  string // shards + reactors + replication threads
		pinned   string
		spin     loop.Spin
		procs    int
	}{
		{1, "", false, "1+1+0", "0+0+0", loop.SpinNever, 4},
		{2, "", false, "1+1+0", "1+1+0", loop.SpinNever, 4},
		{2, cluster, false, "1+1+1", "1+1+0", loop.SpinNever, 7},
		{2, "broker.optimize-for=latency", false, "1+1+0", "1+1+0", loop.SpinNever, 4},
		{4, cluster, false, "2+2+1", "2+2+0", loop.SpinNever, 11},
		{8, "", false, "4+3+0", "4+3+0", loop.SpinAdaptive, 15},
		{8, cluster, false, "4+2+1", "4+2+1", loop.SpinAdaptive, 16},
		{8, cluster + " broker.reactors=3 broker.shards=4", false, "4+3+1", "4+3+1", loop.SpinNever, 18},
		{32, "", false, "16+13+0", "16+13+0", loop.SpinAdaptive, 60},
		{32, cluster, false, "16+9+4", "16+9+4", loop.SpinAdaptive, 62},
		{32, "broker.optimize-for=latency", false, "16+13+0", "16+13+0", loop.SpinAlways, 60},
		{32, "broker.optimize-for=cpu", false, "16+13+0", "16+13+0", loop.SpinNever, 60},
		{32, "broker.optimize-for=latency", true, "16+13+0", "0+0+0", loop.SpinNever, 60},
		{32, "broker.pin-threads=false", false, "16+13+0", "0+0+0", loop.SpinNever, 60},
		{32, "broker.shards=31", false, "31+1+0", "31+1+0", loop.SpinNever, 64},
		// The number of shards is the same as in 0.2, so that an upgrade migrates no journals.
		{32, cluster + " broker.reactors=8", false, "24+8+6", "24+8+0", loop.SpinNever, 74},
		{32, "memory.limit=192MiB", false, "1+1+0", "1+1+0", loop.SpinAdaptive, 24},
	} {
		var settings []core.Setting
		for setting := range strings.FieldsSeq(c.settings) {
			key, value, _ := strings.Cut(setting, "=")
			settings = append(settings, core.Setting{Key: key, Value: value})
		}
		cfg, errs := core.ParseConfig(settings, core.Machine{CPUs: c.cpus, MemoryBytes: 128 * core.GiB})
		if errs != nil {
			t.Fatalf("%+v: %v", c, errs)
		}
		allowed := make([]int, c.cpus)
		for i := range allowed {
			allowed[i] = i
		}
		l := planLayout(&cfg, config.ReadTopology(fstest.MapFS{}, allowed), c.quota)
		got := c
		got.threads = fmt.Sprintf("%d+%d+%d", cfg.Broker.Shards, cfg.Broker.Reactors, cfg.LinkThreads())
		got.pinned = fmt.Sprintf("%d+%d+%d", len(l.shards), len(l.reactors), len(l.links))
		if got.spin, got.procs = l.spin, maxProcs(&cfg, c.cpus); got != c {
			t.Errorf("\n got %+v\nwant %+v", got, c)
		}
	}
}

// An upgrade from 0.2 must keep the number of shards, and must not need more reactors.
func TestThreadLayoutFitsEveryCPUCount(t *testing.T) {
	var allowed []int
	for cpus := 1; cpus <= 256; cpus++ {
		allowed = append(allowed, 2*cpus) // a cpuset with gaps
		topology := config.ReadTopology(fstest.MapFS{}, allowed)
		for _, c := range []struct {
			setting          core.Setting
			shards, reactors int // in 0.2, before the limits
		}{
			{core.Setting{Key: "broker.shards", Value: "auto"}, cpus / 2, cpus - cpus/2},
			{core.Setting{Key: "cluster.listen", Value: "127.0.0.1:9190"}, cpus / 2, cpus - cpus/2},
			{core.Setting{Key: "broker.shards", Value: "6"}, 6, cpus - 6},
			{core.Setting{Key: "broker.reactors", Value: "6"}, cpus - 6, 6},
		} {
			cfg, errs := core.ParseConfig([]core.Setting{c.setting},
				core.Machine{CPUs: cpus, MemoryBytes: 128 * core.GiB})
			if errs != nil {
				t.Fatalf("%d CPUs, %+v: %v", cpus, c, errs)
			}
			b, l := cfg.Broker, planLayout(&cfg, topology, false)
			if b.Shards != min(max(1, c.shards), core.ShardsMax) || b.Reactors > max(1, c.reactors) {
				t.Errorf("%d CPUs, %+v: got %d shards and %d reactors", cpus, c, b.Shards, b.Reactors)
			}
			if collectors := maxProcs(&cfg, cpus) / 4; l.workers != nil && collectors+1 > cpus {
				t.Errorf("%d CPUs, %+v: %d garbage collection workers leave no CPU to resume a loop", cpus, c, collectors)
			}
			pinned := slices.Concat(l.shards, l.reactors, l.links)
			slices.Sort(pinned)
			if all := slices.Sorted(slices.Values(slices.Concat(pinned, l.spare))); l.spin != loop.SpinNever && !slices.Equal(all, allowed) {
				t.Errorf("%d CPUs, %+v: got the layout %+v, want all other CPUs to be spare", cpus, c, l)
			}
			if (len(pinned) > 0) != (b.Shards+b.Reactors <= cpus) || len(pinned) != len(slices.Compact(pinned)) {
				t.Errorf("%d CPUs, %+v: got the layout %+v, want a CPU for each thread if they fit", cpus, c, l)
			}
		}
	}
}

func TestCPUIsAmpleWithASpareCPUAndNoQuota(t *testing.T) {
	for _, c := range []struct {
		cpus         int
		key, value   string
		quota, ample bool
	}{
		{2, "broker.pin-threads", "true", false, false},
		{8, "broker.pin-threads", "true", false, true},
		{8, "broker.pin-threads", "false", false, true},
		{8, "broker.pin-threads", "true", true, false},
		{8, "broker.shards", "7", false, false},
		{4, "cluster.listen", "127.0.0.1:9190", false, false},
		{8, "cluster.listen", "127.0.0.1:9190", false, true},
	} {
		cfg, errs := core.ParseConfig([]core.Setting{{Key: c.key, Value: c.value}},
			core.Machine{CPUs: c.cpus, MemoryBytes: 128 * core.GiB})
		if errs != nil {
			t.Fatalf("%+v: %v", c, errs)
		}
		topology := config.ReadTopology(fstest.MapFS{}, []int{0, 1, 2, 3, 4, 5, 6, 7}[:c.cpus])
		if got := planLayout(&cfg, topology, c.quota).ample; got != c.ample {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestTLSDoublesTheCoresForReplication(t *testing.T) {
	topology := make(config.Topology, 1)
	for cpu := range 16 {
		topology[0] = append(topology[0], []int{cpu, cpu + 16})
	}
	for threads, want := range map[string]int{"4": 2, "auto": 4} {
		cfg, errs := core.ParseConfig([]core.Setting{{Key: "cluster.listen", Value: "127.0.0.1:9190"},
			{Key: "cluster.cert-file", Value: "c"}, {Key: "cluster.key-file", Value: "k"}, {Key: "cluster.ca-file", Value: "a"},
			{Key: "cluster.replication-threads", Value: threads}}, core.Machine{CPUs: 32, MemoryBytes: 128 * core.GiB})
		l, cores := planLayout(&cfg, topology, false), map[int]bool{}
		for _, cpu := range l.links {
			cores[cpu%16] = true
		}
		if errs != nil || len(cores) != want || len(l.spare) != 3 {
			t.Errorf("%s replication threads: got the layout %+v (%v), want %d cores for them and 3 spare CPUs", threads, l, errs, want)
		}
	}
}

func TestLogSaysWhetherThreadsArePinned(t *testing.T) {
	for _, c := range []struct {
		key, value string
		quota      bool
		want       string
	}{
		{"broker.shards", "2", false, `are pinned to CPUs" shard_cpus="[3 2]" reactor_cpus="[1 0]"`},
		{"broker.shards", "8", false, "add up to 9, which exceeds the CPU count of 4"},
		{"broker.shards", "2", true, `are not pinned to CPUs" reason="the CPU quota`},
		{"broker.pin-threads", "false", false, "broker.pin-threads is false"},
	} {
		cfg, errs := core.ParseConfig([]core.Setting{{Key: c.key, Value: c.value}}, core.Machine{CPUs: 4, MemoryBytes: 128 * core.GiB})
		if errs != nil {
			t.Fatal(errs)
		}
		var logged strings.Builder
		l := planLayout(&cfg, config.ReadTopology(fstest.MapFS{}, []int{0, 1, 2, 3}), c.quota)
		if l.report(slog.New(slog.NewTextHandler(&logged, nil))); !strings.Contains(logged.String(), c.want) {
			t.Errorf("%+v: the log says %s", c, &logged)
		}
	}
}
