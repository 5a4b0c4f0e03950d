package core

import (
	"fmt"
	"strings"
	"testing"
)

func TestAutomaticThreadCounts(t *testing.T) {
	const cluster = "cluster.listen=127.0.0.1:9091 "
	const tls = cluster + "cluster.cert-file=c cluster.key-file=k cluster.ca-file=a "
	for _, c := range []struct {
		name     string
		machine  Machine
		settings string
		want     string // shards + reactors + replication threads
	}{
		{"little memory", Machine{96, 16 * GiB, 0}, "", "16+16+0"},
		{"its restart", Machine{96, 16 * GiB, 16}, "", "16+16+0"},
		{"little memory and explicit reactors", Machine{96, 16 * GiB, 0}, "broker.reactors=4", "16+4+0"},
		{"a directory of release 0.5", Machine{96, 16 * GiB, 44}, "", "44+22+0"},
		{"a small directory of release 0.5", Machine{4, GiB, 2}, "", "2+2+0"},
		{"fewer CPUs", Machine{4, 16 * GiB, 44}, "", "44+2+0"},
		{"more CPUs", Machine{8, 16 * GiB, 2}, "", "2+3+0"},
		{"too little memory for the stored shards", Machine{96, 2 * GiB, 44}, "", "2+2+0"},
		{"too low a limit for the stored shards", Machine{96, 2 * GiB, 44}, "memory.limit=1GiB", "2+2+0"},
		{"explicit shards", Machine{8, 16 * GiB, 44}, "broker.shards=3", "3+4+0"},
		{"TLS", Machine{32, 128 * GiB, 0}, tls, "16+5+8"},
		{"TLS and few CPUs", Machine{8, 128 * GiB, 0}, tls, "4+2+1"},
		{"TLS and explicit threads", Machine{32, 128 * GiB, 0}, tls + "broker.shards=16 broker.reactors=9", "16+9+4"},
		{"explicit replication threads", Machine{32, 128 * GiB, 0}, tls + "cluster.replication-threads=6", "16+7+6"},
		{"more replication threads than shards", Machine{4, 16 * GiB, 0}, cluster + "cluster.replication-threads=6", "2+2+2"},
	} {
		var settings []Setting
		for setting := range strings.FieldsSeq(c.settings) {
			key, value, _ := strings.Cut(setting, "=")
			settings = append(settings, Setting{Key: key, Value: value})
		}
		config, errs := ParseConfig(settings, c.machine)
		config.FitMemory()
		got := fmt.Sprintf("%d+%d+%d", config.Broker.Shards, config.Broker.Reactors, config.LinkThreads())
		if errs != nil || got != c.want || config.Memory.Limit != c.machine.MemoryBytes/2 {
			t.Errorf("%s: got %s threads and %v (%v), want %s and half of the memory", c.name, got, config.Memory.Limit, errs, c.want)
		}
	}
}

func TestThePlanPaysForTheRingsOfAutomaticThreads(t *testing.T) {
	for _, variant := range memoryVariants {
		for limit := memoryLimitMin; limit < 256*GiB; limit += limit / 8 / MiB * MiB {
			c, _ := planned(256, variant+" memory.limit="+limit.String())
			if got := PlanMemory(&c).Rings; got < ringBytes(&c) {
				t.Errorf("%v, %s: the plan has %d bytes for rings, want %d", limit, variant, got, ringBytes(&c))
			}
		}
	}
}
