package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	recordBytes = 256

	// widePartitions is PulseMQ's partition count when the other broker has no equivalent.
	widePartitions = 128
)

// A contest is a load and the peers that receive it. PulseMQ comes first.
type contest struct {
	name, description string
	shape             shape
	nodes             int
	entries           []entry
	thresholds        []threshold
}

// An entry is a peer with a number of partitions or streams. If a peer has several, its fastest counts.
type entry struct {
	key        string
	partitions int
}

// A threshold bounds the ratio of two peers' figures within each run. The operator "-" bounds their
// difference instead, and without an operator, the bound applies to the figure of ours.
type threshold struct {
	figure, ours, operator, theirs string
	bound                          *report.Bound
}

func entries(keys string, partitions ...int) (all []entry) {
	for _, n := range partitions {
		for _, key := range strings.Fields(keys) {
			all = append(all, entry{key, n})
		}
	}
	return all
}

// contests returns all contests.
func (s *series) contests() []contest {
	const (
		brokers   = "none batch sync kafka kafka-flush"
		pipelined = "256 B single messages, 64 connections x 32 in flight"
		batches   = "256 B messages in batches of 1000, 8 x 1 in flight, "
	)
	timed := func(batch, connections, inFlight int) shape {
		return shape{batch: batch, connections: connections, inFlight: inFlight, duration: s.duration}
	}
	faster := func(ours, theirs string, times float64) threshold {
		return threshold{figureRate, ours, "/", theirs, report.AtLeast(times)}
	}
	one := func(n int, keys string, thresholds ...threshold) contest {
		return contest{fmt.Sprint("one-", n), fmt.Sprintf("256 B single messages, %d x 1 in flight", n),
			timed(1, n, 1), 1, entries(keys, n), thresholds}
	}
	batchP99 := threshold{"p99", "batch", "/", "sync", report.AtMost(1)}
	return []contest{
		{"singles", pipelined, timed(1, 64, 32), 1,
			append(entries("sync echo", widePartitions), entries("nats-always nats", s.streams...)...),
			[]threshold{faster("sync", "nats-always", 100), faster("sync", "nats", 5), faster("sync", "echo", 0.5),
				{"p99.9", "sync", "", "sync", report.AtMost(10)}}},
		{"batches", "256 B messages in batches: 1000 per batch for PulseMQ, the client's default for others",
			timed(1000, 8, 8), 1, append(entries("sync", widePartitions), entries("nats-fast", s.streams...)...),
			[]threshold{faster("sync", "nats-fast", 15)}},
		// Both brokers replicate each partition separately, so both get the same partition counts.
		{"cluster", pipelined + ", three replicas on three nodes", timed(1, 64, 32), 3,
			entries("sync batch nats-always nats", s.streams...),
			[]threshold{faster("sync", "nats-always", 30), faster("sync", "nats", 3)}},
		one(1, brokers+" disk-sync", threshold{"p50", "sync", "-", "disk-sync", report.AtMost(0.06)}),
		one(2, brokers),
		one(4, brokers),
		one(64, brokers, batchP99),
		{"burst", batches + fmt.Sprintf("%.3g GB", float64(s.burst)/1e9),
			shape{batch: 1000, connections: 8, inFlight: 1, records: int64(s.burst) / recordBytes}, 1,
			entries(brokers, 8), []threshold{batchP99}},
		{"sustained", batches + "for " + s.sustained.String(),
			shape{batch: 1000, connections: 8, inFlight: 1, duration: s.sustained, retentionBytes: 2 << 30}, 1,
			entries(brokers+" disk disk-sync", 4),
			[]threshold{faster("none", "disk", 0.95), faster("sync", "disk-sync", 0.95), batchP99}},
		{"clients", "256 B messages, one producer, each broker's own client with default settings",
			timed(0, 1, 0), 1, entries(brokers+" disk", 4),
			[]threshold{faster("none", "kafka", 3), faster("sync", "kafka-flush", 5)}},
	}
}

// choose returns the contests that a list names. Each has only the peers after its name, as in
// burst:none+kafka, or else those in keys. Without keys, it has all peers that are installed.
func (s *series) choose(names, keys string) (chosen []contest, err error) {
	all := s.contests()
	for _, item := range list(names, ",") {
		name, own, _ := strings.Cut(item, ":")
		at := slices.IndexFunc(all, func(c contest) bool { return c.name == name })
		if at < 0 {
			err = errors.Join(err, fmt.Errorf("-contests %s: unknown contest; bench/peers/README.md lists them", name))
			continue
		}
		c, wanted := all[at], list(cmp.Or(own, keys), ",+")
		for _, key := range wanted {
			if peerOf(key) == nil {
				err = errors.Join(err, fmt.Errorf("peer %s: must be one of %s", key, peerKeys()))
			} else if strings.HasPrefix(key, "kafka") {
				err = errors.Join(err, s.needKafka())
			}
		}
		c.entries = slices.DeleteFunc(slices.Clone(c.entries), func(e entry) bool {
			if len(wanted) == 0 {
				return strings.HasPrefix(e.key, "kafka") && s.clients == ""
			}
			return !slices.Contains(wanted, e.key)
		})
		if len(c.entries) == 0 {
			err = errors.Join(err, fmt.Errorf("-contests %s: none of the selected peers %v takes part", name, wanted))
		}
		chosen = append(chosen, c)
	}
	return chosen, err
}

func peerOf(key string) *peer {
	if at := slices.IndexFunc(peers, func(p peer) bool { return p.key == key }); at >= 0 {
		return &peers[at]
	}
	return nil
}

func peerKeys() string {
	var keys []string
	for _, p := range peers {
		keys = append(keys, p.key)
	}
	return strings.Join(keys, ", ")
}
