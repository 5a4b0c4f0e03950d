package progress

import (
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// Group metrics are computed on the shard's thread, between its other work, so their cost must be
// bounded. One scan of all committed offsets is called a pass, and runs in steps. The groups whose
// names sort first are reported individually, and the rest are reported as one sum.

// Lag is how far a group is behind in the partitions of a shard.
type Lag struct {
	Group      string
	Partitions int   `group:"pulsemq_group_partitions Partitions that a group has read or committed offsets for."`
	Records    int64 `group:"pulsemq_group_lag_records Messages after a group's committed offsets, summed over partitions."`
	Nanos      int64 `group:"pulsemq_group_lag_seconds Age of the oldest message that a group has not committed, across all of its partitions."`

	BlockedNanos int64 `group:"pulsemq_group_blocked_seconds Age of the oldest message that a group is waiting for because an open transaction blocks it."`
	Mirrored     int   `group:"pulsemq_group_mirrored_partitions Partitions of a group that a mirror is copying from another cluster."`

	StalledNanos int64 `group:"pulsemq_group_stalled_seconds Longest time that messages in a partition have waited without a commit from a consumer group, or without a worker of a queue group."`
	Active       int   `group:"pulsemq_group_active_partitions Partitions that had a worker of a queue group in the last minute. For a consumer group, those that had a commit or any reader in the last 5 minutes."`
}

// Reader is a group with a topic that it reads.
type Reader struct{ Group, Topic string }

func (g *Lag) Add(o *Lag) {
	g.Partitions += o.Partitions
	g.Mirrored += o.Mirrored
	g.Records += o.Records
	g.Active += o.Active
	g.StalledNanos = max(g.StalledNanos, o.StalledNanos)
	g.Nanos, g.BlockedNanos = max(g.Nanos, o.Nanos), max(g.BlockedNanos, o.BlockedNanos)
}

const (
	// ReportedGroupsMax limits the groups that a snapshot reports individually. The groups whose
	// names sort first are chosen, so the set is stable.
	ReportedGroupsMax = 1_000

	// readersMax limits the reported pairs of group and topic.
	readersMax = 10_000

	// lagEntriesNow limits the committed offsets scanned while a caller waits for a metrics
	// snapshot. lagEntriesMax limits those scanned in each later step of the pass.
	lagEntriesNow = 4_000
	lagEntriesMax = 2_000
	lagStepNanos  = int64(4 * time.Millisecond)
)

// lagPass sums the lag of groups.
//
// Invariants: sums is sorted by name, and byName has the same entries. Groups displaced by earlier
// names are added to others.
type lagPass struct {
	shard   *Shard
	timer   port.Timer // for the next step
	running bool
	next    int // index into Shard.logs
	sums    []*Lag
	byName  map[string]*Lag
	others  Lag
	behind  []lagging   // for one partition; reused
	oldest  core.Offset // lowest offset found in the current partition; initially its end
	partial bool        // the current partition is partly scanned

	entriesNow int // the remainder of lagEntriesNow for the current snapshot

	Done       []Lag // result of the last complete pass, sorted by name; immutable
	DoneOthers Lag

	placement, DonePlacement port.Placement

	readers, DoneReaders map[Reader]int64 // lag in records
	stalls, DoneStalls   map[Reader]Stall

	queues          queueSums
	DoneQueues      []QueueStats // result of the last complete pass
	DoneQueueOthers QueueStats

	lookups lagLookups
}

// lagging is a group that has not committed everything.
type lagging struct {
	group string
	at    core.Offset // the first uncommitted offset
	activity
}

// BeginLags starts a pass for a metrics snapshot, unless one is running. A stopping shard starts no work,
// because its disk is closed once the I/O in flight ends.
func (m *Shard) BeginLags() {
	pass := &m.Lag
	if pass.entriesNow = lagEntriesNow; !pass.running && !m.Stopping {
		pass.shard, pass.running, pass.next = m, true, 0
		pass.placement = m.Placement()
		pass.byName, pass.others = make(map[string]*Lag), Lag{}
		pass.readers, pass.stalls = make(map[Reader]int64), make(map[Reader]Stall)
		pass.queues.bySum = make(map[*Lag]*QueueStats)
		pass.lookups.begin()
	}
}

// ContinueLags advances the pass until the slice is over, and reports whether the snapshot should wait
// for another slice.
func (m *Shard) ContinueLags(slice port.TimeSlice) (more bool) {
	m.Lag.entriesNow = m.Lag.step(m.Lag.entriesNow, slice)
	return m.Lag.entriesNow > 0
}

// Expire runs the next step of a pass that was too long to finish when metrics were requested.
func (l *lagPass) Expire() { l.step(lagEntriesMax, l.shard.BeginSlice(port.ForegroundSlice)) }

// step scans up to a number of entries. If the slice ends first, it returns how many of them are left.
func (l *lagPass) step(entries int, slice port.TimeSlice) (left int) {
	m := l.shard
	if !l.running || m.Stopping {
		return 0
	}
	for over := false; entries > 0 && !over; over = slice.Over() {
		if l.next >= len(m.logs) {
			m.Wheel.Disarm(&l.timer)
			l.end()
			return 0
		}
		entries -= 1 + l.scanPartition(m.logs[l.next], entries)
	}
	m.Wheel.Arm(&l.timer, l, m.Now+lagStepNanos)
	return entries
}

// dropped adjusts the pass's position after the partition at index is removed from
// Shard.logs.
func (l *lagPass) dropped(index int) {
	switch {
	case index < l.next:
		l.next--
	case index == l.next:
		l.partial = false
	}
}

// scanPartition adds up to limit groups of the current partition, and returns how many. After the
// last group, it advances to the next partition.
func (l *lagPass) scanPartition(p *Log, limit int) (scanned int) {
	end, start, now := p.BacklogEnd(), p.Replica.LogStartOffset(), l.shard.Now
	marks, table := &p.marks, &p.Table
	marks.observe(p.HighWatermark(), now)
	if !l.partial {
		l.oldest = end
	}
	l.behind = l.behind[:0]
	all := table.Walk(limit, func(group string, s *offsetstate.State) { // order does not affect sums
		if scanned++; s.Deleted() || onlyMarked(s) {
			return
		}
		at := max(core.Offset(s.Offset), start) // without a commit, lag counts from the log start
		if at >= p.RecordsEnd() {
			at = max(at, p.StableOffset()) // the gap before the stable offset has no messages
		}
		records := max(0, int64(end-at-p.GapOffsets(at)))
		l.sum(group).Add(&Lag{Partitions: 1, Records: records})
		if p.Topic.Config.Mirror {
			l.sum(group).Mirrored++
		}
		activity, isQueue := l.addQueue(p, group, records)
		if !isQueue {
			activity = p.consumerActivity(s, records > 0 && at < p.RecordsEnd())
		}
		if activity.active {
			l.sum(group).Active++
		}
		reader := Reader{group, p.Topic.Name}
		if lag, known := l.readers[reader]; known || len(l.readers) < readersMax {
			l.readers[reader] = lag + records
		}
		if at < end {
			l.behind = append(l.behind, lagging{group, at, activity})
		}
	})
	for i := range l.behind {
		l.oldest = min(l.oldest, l.behind[i].at)
		if _, imprecise := marks.age(l.behind[i].at, now); imprecise {
			l.lookups.add(l.behind[i].at)
		}
	}
	l.lookups.start(p, l.next)
	for i := range l.behind {
		age, _ := marks.age(l.behind[i].at, now)
		lag := Lag{Nanos: age}
		if l.behind[i].at >= p.RecordsEnd() {
			lag.BlockedNanos = age
		}
		l.sum(l.behind[i].group).Add(&lag)
		l.addStall(p, &l.behind[i], age)
		l.addRetention(p, &l.behind[i], time.Duration(age))
	}
	if l.partial = !all; all {
		marks.trim(l.oldest)
		l.next++
	}
	return scanned
}

// sum returns the total that a group is added to.
func (l *lagPass) sum(group string) *Lag {
	if sum := l.byName[group]; sum != nil {
		return sum
	}
	last := len(l.sums) - 1
	if len(l.sums) == ReportedGroupsMax {
		if group > l.sums[last].Group {
			return &l.others
		}
		l.others.Add(l.sums[last])
		l.queues.evict(l.sums[last])
		delete(l.byName, l.sums[last].Group)
		l.sums = l.sums[:last]
	}
	sum := &Lag{Group: group}
	i, _ := slices.BinarySearchFunc(l.sums, group, func(s *Lag, group string) int {
		return strings.Compare(s.Group, group)
	})
	l.sums = slices.Insert(l.sums, i, sum)
	l.byName[group] = sum
	return sum
}

func (l *lagPass) end() {
	l.running, l.DonePlacement = false, l.shard.PlacementSince(l.placement)
	l.Done = make([]Lag, len(l.sums))
	for i, sum := range l.sums {
		l.Done[i] = *sum
	}
	l.DoneOthers, l.DoneReaders, l.DoneStalls = l.others, l.readers, l.stalls
	l.DoneQueues, l.DoneQueueOthers, l.queues = l.queues.reported(l.sums), l.queues.others, queueSums{}
	l.sums, l.byName, l.behind = nil, nil, nil
	l.lookups.end()
}
