package shard

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/balance"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file measures a shard's load, and divides it among its replicas in proportion to their work.

const (
	sampleInterval = int64(time.Second)
	// loadWindow is the time constant of the loads' averages.
	loadWindow = int64(5 * time.Second)
	// loadMin is the smallest load that is kept for a replica, so that an idle shard stops visiting them.
	loadMin = 1e-5
	// busiestMax is the length of Snapshot.Busiest.
	busiestMax = 5
)

// PartitionLoad is the load that a replica puts on its shard.
type PartitionLoad struct {
	Partition core.PartitionID
	Topic     string
	Number    core.PartitionNumber
	Leader    bool
	Load      float64 // a share of one core
}

// replicaLoad is a replica's measurement.
type replicaLoad struct {
	share float32 // of one core
	work  balance.History
}

// loadMeter samples a shard's load in the first turn of each second. It has no timer, so it never wakes the shard.
type loadMeter struct {
	machine   *Machine
	load      float64
	sampledAt int64 // monotonic
	busyNanos int64 // Machine.BusyNanos at that time
	loaded    bool  // a replica may have a share

	// The sample that is being divided among the replicas.
	walking     bool
	next        core.PartitionID
	period      int32
	weight      float64 // in the averages
	loadPerWork float64
}

// tick begins a sample if one is due, or continues the current one.
func (l *loadMeter) tick() {
	m := l.machine
	if !l.walking && m.Now/sampleInterval != l.sampledAt/sampleInterval {
		l.sample()
	}
	if l.walking {
		l.walking = !m.replicas.walk(&l.next, m.BeginSlice(port.BackgroundSlice), l.visit)
	}
}

func (l *loadMeter) sample() {
	m := l.machine
	elapsed := float64(m.Now - l.sampledAt)
	load := min(1, float64(m.BusyNanos-l.busyNanos)/elapsed)
	l.weight = min(1, elapsed/float64(loadWindow))
	l.load += l.weight * (load - l.load)
	l.period, l.loadPerWork = balance.PeriodAt(l.sampledAt), load/float64(max(1, m.Work))
	l.walking, l.next, l.loaded = m.Work > 0 || l.loaded, 0, false
	l.sampledAt, l.busyNanos, m.Work = m.Now, m.BusyNanos, 0
}

func (l *loadMeter) visit(r *localReplica) bool {
	// The work includes what the replica has done since the sample began.
	load := min(1, l.loadPerWork*float64(r.collectWork(l.period)))
	if r.load.share += float32(l.weight * (load - r.Load())); r.load.share < loadMin {
		r.load.share = 0
	} else {
		l.loaded = true
	}
	return true
}

// Load returns the share of one core that the replica has recently used.
func (r *localReplica) Load() float64 { return float64(r.load.share) }

// collectWork moves the counts of the replica's copies to its history, and returns their sum.
func (r *localReplica) collectWork(period int32) (work int64) {
	work, r.applied.Work = r.applied.Work, 0
	for _, p := range [...]*partition{r.serving, r.followerReads} {
		if p != nil {
			work, p.Work = work+p.Work, 0
		}
	}
	if work > 0 {
		r.load.work.Add(period, float32(work)/port.OperationWork)
	}
	return work
}

// countEntry counts the work of storing a log entry, and on a leader of sending it to the followers.
func (r *localReplica) countEntry(h *format.FrameHeader) {
	if r.applied.Log == nil { // it is being recovered, possibly on another thread
		return
	}
	copies := 1
	if r.serving != nil {
		copies = max(1, r.assignment.Voters.Count())
	}
	r.applied.CountWork(int64(copies) * (port.OperationWork + int64(h.Bytes)))
}

// addLoad adds a replica to Snapshot.Busiest, if it is one of the busiest so far.
func (s *Snapshot) addLoad(r *localReplica) {
	if r.Load() == 0 || len(s.Busiest) == busiestMax && r.Load() <= s.Busiest[busiestMax-1].Load {
		return
	}
	p := r.applied
	s.Busiest = append(s.Busiest, PartitionLoad{Partition: p.ID, Topic: p.Topic.Name, Number: p.Number,
		Leader: r.serving != nil, Load: r.Load()})
	slices.SortStableFunc(s.Busiest, func(a, b PartitionLoad) int { return cmp.Compare(b.Load, a.Load) })
	s.Busiest = s.Busiest[:min(len(s.Busiest), busiestMax)]
}
