package shard

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// The sampler's timer fires at irregular intervals. A regular one would fall into step with the
// pauses of a CPU quota, and miss them.
const (
	sampleIntervalMin    = int64(100 * time.Millisecond)
	sampleIntervalSpread = int64(200 * time.Millisecond)
	sampleIntervalStep   = sampleIntervalSpread * 618 / 1000 // the golden ratio spreads them evenly
)

// healthSampler measures a shard's delays for its node's health.Monitor.
type healthSampler struct {
	machine *Machine
	timer   port.Timer
	due     int64 // monotonic
	jitter  int64

	// These fields describe the current period.
	began       int64 // monotonic
	late, fired int64
	requests    uint64 // Counts.Requests when it began
}

func (h *healthSampler) start(m *Machine) {
	h.machine, h.began = m, m.Now
	h.arm()
}

func (h *healthSampler) arm() {
	h.jitter = (h.jitter + sampleIntervalStep) % sampleIntervalSpread
	h.due = h.machine.Now + sampleIntervalMin + h.jitter
	h.machine.Wheel.Arm(&h.timer, h, h.due)
}

// Expire notes how late the timer is. A request that arrived when it was due has waited just as long.
func (h *healthSampler) Expire() {
	m := h.machine
	h.late += max(1, m.Now-h.due-port.TimerSlack)
	h.fired++
	if h.arm(); m.Now >= health.PeriodEnd(h.began) {
		h.report()
		h.began, h.late, h.fired, h.requests = m.Now, 0, 0, m.counts.Requests
	}
}

func (h *healthSampler) report() {
	m := h.machine
	measured := func(delay time.Duration, work uint64) health.Measurement {
		return health.Measurement{Delay: delay, Load: uint64(float64(work) / time.Duration(m.Now-h.began).Seconds())}
	}
	s, disk := health.Sample{Links: map[core.NodeID]health.Measurement{}}, m.Store.TakeDiskDelays(m.Now)
	s.Delays[health.CPU] = measured(time.Duration(h.late/h.fired), m.counts.Requests-h.requests)
	s.Delays[health.Writes] = measured(disk.Sync, disk.Bytes)
	s.Delays[health.Reads] = measured(disk.Probe, disk.Bytes)
	s.Delays[health.Fetches].Delay = disk.Read
	m.replicas.replicator.TakeLinkDelays(func(node core.NodeID, delay time.Duration, bytes uint64) {
		s.Links[node] = measured(delay, bytes)
	})
	m.SendMessage(&mail.Message{Kind: mail.MessageReplicaReport, From: m.Address(),
		To: m.LocalAddress(core.MetadataPartition), Body: s.Encode()})
}

// Slowness is the verdict on a cluster node. Only the metadata shard reports it.
type Slowness struct {
	Slow           int   `metric:"pulsemq_node_slow 1 while this node is much slower than the other nodes, and until it has recovered."`
	CPUNanos       int64 `metric:"pulsemq_node_slow_seconds{cause=cpu} The delay for which this node counts as slow, by cause: cpu, writes, reads, network or bandwidth. Otherwise 0."`
	WritesNanos    int64 `metric:"pulsemq_node_slow_seconds{cause=writes} The delay for which this node counts as slow, by cause: cpu, writes, reads, network or bandwidth. Otherwise 0."`
	ReadsNanos     int64 `metric:"pulsemq_node_slow_seconds{cause=reads} The delay for which this node counts as slow, by cause: cpu, writes, reads, network or bandwidth. Otherwise 0."`
	NetworkNanos   int64 `metric:"pulsemq_node_slow_seconds{cause=network} The delay for which this node counts as slow, by cause: cpu, writes, reads, network or bandwidth. Otherwise 0."`
	BandwidthNanos int64 `metric:"pulsemq_node_slow_seconds{cause=bandwidth} The delay for which this node counts as slow, by cause: cpu, writes, reads, network or bandwidth. Otherwise 0."`
	RoundTripNanos int64 `metric:"pulsemq_node_round_trip_seconds Round-trip time from this node to a majority of the nodes. 0 with fewer than three nodes."`
}

func slownessOf(v health.Verdict, roundTrip time.Duration) Slowness {
	s := Slowness{RoundTripNanos: int64(roundTrip)}
	if v.Cause != health.None {
		delays := [...]*int64{health.CPU: &s.CPUNanos, health.Writes: &s.WritesNanos, health.Reads: &s.ReadsNanos,
			health.Network: &s.NetworkNanos, health.Bandwidth: &s.BandwidthNanos}
		s.Slow, *delays[v.Cause] = 1, int64(v.Delay)
	}
	return s
}

// Detection describes a cluster node's failure detector. Only the metadata shard reports it.
type Detection struct {
	TimeoutNanos int64  `metric:"pulsemq_failure_timeout_seconds The longest silence that this node now allows another node. It exceeds cluster.failure-timeout on slow networks, after false alarms, and if another node has a higher setting."`
	Unsteady     int64  `metric:"pulsemq_failure_unsteady_nodes Other nodes that this node waits longer for, because they have repeatedly been silent for a moment."`
	UnsteadyNode int64  `metric:"pulsemq_failure_unsteady_node The lowest ID of a node that counts in pulsemq_failure_unsteady_nodes, or 0."`
	FalseAlarms  uint64 `metric:"pulsemq_failure_false_alarms_total Times that another node was silent for longer than its timeout, and then continued."`
	CutLinks     int    `metric:"pulsemq_cut_links Other nodes that this node cannot reach although a third node can, or to which only its replication connections hang."`
	CutLinkNode  int    `metric:"pulsemq_cut_link_node The lowest ID of a node that counts in pulsemq_cut_links, or 0."`
}
