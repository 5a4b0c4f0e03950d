package coordinator

import (
	"container/list"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Coordinator is the port.Part that manages the transactional IDs of one partition of
// core.TransactionsTopic. It changes its state only by applying the entries that it logs, so a
// replay always arrives at the same state.
type Coordinator struct {
	state
	partition *port.Partition
	shard     *Shard
	stopped   bool
	started   binding // what every binding is until its first change

	// frames holds the entries that are applied but not yet appended. There is one frame, unless a
	// turn makes many changes.
	frames    [][]byte
	mayCut    bool       // the last entry completes a change, so the next may start a new frame
	mustWrite bool       // frames has more than finish entries
	lastIndex core.Index // of the last frame that this instance appended
	dirty     bool       // in Shard.dirty

	unqueued   []port.CommitWaiter // waiting for frames to be appended
	woken      []*call             // to be evaluated again
	waiters    int                 // calls and RPCs without a response
	responding map[port.Caller]struct{}

	byUse      [useClasses]list.List // of *identity, least recently used first
	sweep      port.Timer
	sweptIndex core.Index // lastIndex at the last sweep

	handover handover
	orphans  orphanSearch
	watches  watches
}

const (
	// frameBytesTarget is the size at which a new frame starts.
	frameBytesTarget = core.GatherFrameBytesMax / 2

	// waitersMax limits the requests that wait in one coordinator. Beyond it, a command gets
	// OVERLOADED, and a join is dropped until its sender repeats it.
	waitersMax = 16_384
)

// Start resumes the transactions in the log.
func (c *Coordinator) Start() {
	if c.Incomplete() && c.awaitHandover() {
		return
	}
	c.shard.serving = append(c.shard.serving, c)
	c.responding = make(map[port.Caller]struct{})
	c.rebind(&c.started, connection{})
	retired := c.retireIfIncomplete()
	c.orderByUse()
	for _, id := range c.sorted {
		for t := range id.transactions {
			c.adopt(t)
			if t.ending == abortedByLostHistory {
				c.shard.logAbort(t)
			}
			if t.ending == notEnded {
				continue
			}
			if t.countMarkers(); retired && t.ending == abortedByLostHistory {
				c.await(t) // the decision may not be committed yet
			} else {
				c.shard.queueMarkers(t)
			}
		}
	}
}

// Stop stops the coordinator permanently. It aborts nothing, because its successor resumes from the
// committed state.
func (c *Coordinator) Stop(why *proto.Error) {
	if c.stopped {
		return
	}
	m := c.shard
	if c.stopped = true; slices.Contains(m.serving, c) && !m.Stopping {
		c.keepListing()
	}
	m.serving = slices.DeleteFunc(m.serving, func(other *Coordinator) bool { return other == c })
	m.Wheel.Disarm(&c.sweep)
	m.Wheel.Disarm(&c.handover.timer)
	m.Wheel.Disarm(&c.orphans.timer)
	c.orphans.fanout.Cancel()
	for _, id := range c.sorted {
		if id.open != nil {
			m.Wheel.Disarm(&id.open.timer)
		}
		c.keepConnection(id)
		c.leaveSession(id)
		c.wakeAll(id)
	}
	for _, call := range c.woken {
		call.Failed(why)
	}
	for _, w := range c.unqueued {
		w.Failed(why)
	}
	c.frames, c.woken, c.unqueued = nil, nil, nil
	m.dropStoppedMarkers()
}

// write applies an entry, and logs it at the end of the turn. A finish entry is the exception: it
// waits for the next frame, because an fsync of its own would delay the next transaction.
func (c *Coordinator) write(entry []byte) {
	c.shard.scratch = entry[:0]
	core.Assert(c.apply(&reader{core.Decoder{Rest: entry}}) == nil, "an entry that was just encoded must be readable")
	last := len(c.frames) - 1
	if last < 0 || c.mayCut && len(c.frames[last]) >= frameBytesTarget {
		c.history.lastFrame++
		frame := appendHeader(append(make([]byte, 0, 256), formatVersion), entryFrame, c.history.lastFrame)
		c.frames, last = append(c.frames, frame), last+1
	}
	c.frames[last] = append(c.frames[last], entry...)
	kind := entryKind(entry[0])
	c.mayCut = kind != entryName && kind != entryBegin && kind != entryDecide
	if kind != entryFinish {
		c.mustWrite = true
		c.scheduleFlush()
	}
}

// await notifies w once all changes so far are committed, and this node is confirmed to be still
// the leader.
func (c *Coordinator) await(w port.CommitWaiter) {
	c.unqueued = append(c.unqueued, w)
	c.scheduleFlush()
}

func (c *Coordinator) scheduleFlush() {
	if !c.dirty {
		c.dirty = true
		c.shard.dirty = append(c.shard.dirty, c)
	}
}

// flush appends the frames and queues their waiters. It returns false if the log is busy, and the
// next turn tries again.
func (c *Coordinator) flush() bool {
	for len(c.woken) > 0 {
		woken := c.woken
		c.woken = nil
		for _, call := range woken {
			call.run()
		}
	}
	p, appends := c.partition, c.mustWrite
	for appends && len(c.frames) > 0 {
		index, err := p.Replica.AppendControl(format.FrameState, c.frames[0], core.DurabilitySync)
		if err != nil {
			return false
		}
		c.lastIndex, c.frames = index, slices.Delete(c.frames, 0, 1)
	}
	c.mustWrite = false
	for _, w := range c.unqueued {
		if appends { // a commit also confirms the leader
			p.Commits.Wait(c.lastIndex, port.CommitDurable, w)
		} else {
			p.Confirm(c.lastIndex, w)
		}
	}
	clear(c.unqueued)
	c.unqueued = core.ShrinkSlice(c.unqueued[:0])
	return true
}
