package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// queue.window.max limits a window's jobs in flight. Its waiting jobs are limited only by the space in
// the partition's state file and by the node's memory (docs/adr/0019-queues.md).

const (
	// jobMemoryBytes is about what an unfinished job takes in a leader's memory: 24 bytes each in the
	// committed and the serving copy, and the rest for per-key limits.
	jobMemoryBytes = 64

	// roomForOtherGroups is the space, in jobs, that a window with more than queue.window.max unfinished
	// jobs leaves free in its partition. Its key filter can take about half of that.
	roomForOtherGroups = core.QueueWindowMax

	// capacityCheckInterval is how often a group without capacity checks whether others have freed some.
	capacityCheckInterval = time.Second

	// slotsPerWaitingJob is how much a window that is not sparse grows for each job that a per-key
	// limit holds back: its own slot, one for the compacted run of finished jobs after it, and a spare
	// for jobs that finish between compactions.
	slotsPerWaitingJob = 3
)

// windowMax returns the current limit for the window's Records.
func (v *level) windowMax() int {
	q, w := v.queue, v.window
	limit, capacity := q.config().WindowMax+v.stranded, v.capacity()
	if w.Sparse {
		limit += w.ReadyAlone() // they wait for each other, not for a worker
	} else if waiting := w.KeyWaiting(); waiting > 0 && q.settings.LimitsKeys() {
		limit = max(limit, min(limit+slotsPerWaitingJob*waiting, core.QueueWindowMax,
			w.Records()+capacity-roomForOtherGroups))
	}
	return min(limit, w.Records()+max(0, capacity))
}

// capacity returns how many more unfinished jobs the window can store.
func (v *level) capacity() int { return min(v.ownCapacity(), v.memoryCapacity()) }

// ownCapacity is capacity without regard to the memory that other kinds of state use.
func (v *level) ownCapacity() int {
	q, m, log := v.queue, v.queue.shard(), v.queue.partition.Offsets
	room := log.Table.QueueRoom(log.Growth)
	if !v.window.Sparse {
		return room / window.RecordBytes
	}
	size, disk := v.window.Size(), room/window.EntryBytes
	memory := int(m.Options.NodeMemoryBytes()/jobMemoryBytes) - (m.nodeJobs() - v.charged + size)
	forOthers := roomForOtherGroups - v.window.KeyFilter.Bytes()/window.EntryBytes
	return min(disk, max(q.config().WindowMax-size, min(disk-forOthers, memory)))
}

func (v *level) outOfCapacity() bool { return v.ownCapacity() <= 0 || v.outOfMemory() }

// charge brings the window's share of Shard.jobs up to date.
func (v *level) charge() {
	size := v.window.Size()
	if v.removed || v.queue.partition.Retired {
		size = 0
	} else {
		v.chargeMemory()
	}
	v.queue.shard().jobs += size - v.charged
	v.charged = size
}

// nodeJobs returns the unfinished jobs of all of the node's shards.
func (m *Shard) nodeJobs() int { return int(m.Ports.Usage.Jobs.Load()) - m.publishedJobs + m.jobs }

// PublishJobs shows the node's other shards how many unfinished jobs this one has. Doing that after every change
// would make the shards contend for one cache line.
func (m *Shard) PublishJobs() {
	if m.jobs != m.publishedJobs {
		m.Ports.Usage.Jobs.Add(int64(m.jobs - m.publishedJobs))
		m.publishedJobs = m.jobs
	}
}

// makeSparse converts the windows of a group that started before core.LevelJobs.
func (q *queueGroup) makeSparse() {
	if !q.levels[0].window.Sparse && !q.storing.sparse {
		q.storing.sparse = true
		q.levels[0].add(window.Op{Kind: window.MakeSparse, Next: int64(q.partition.partitionCount())})
	}
}
