package schedule

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

const (
	// When a destination partition lags, the next round of delivery waits for a quarter of the lag,
	// clamped to these bounds in milliseconds. A partition that is slow but not stuck then gets
	// batches no faster than it accepts them.
	stageWaitMin, stageWaitMax = 50, 1_000
)

// releaser collects due messages from the memtable, the runs and the recurring schedules, and
// batches them for delivery (see stage).
type releaser struct {
	cursors
	in        *intake
	recurring *recurring
	lister    *lister
	stage     stage
	next      int64 // due time of the first message that was seen but not staged

	// When the last round of delivery ran, where the log ended then, and whether the round was
	// full.
	lastAt     int64
	lastMillis int64 // lastAt on the wall clock
	lastOffset core.Offset
	lastFull   bool // waiting would not have made it larger
}

// mayStage reports whether a new round of delivery may start. One round can be committed while the
// previous one is delivered. Messages that become due meanwhile make the next round larger, so the
// pace adapts to the disks.
func (r *releaser) mayStage(target *core.Topic) bool {
	outbox := r.table.Outbox
	switch n := len(outbox); {
	case n == 0:
		return true
	case r.extraEntries(target) >= outboxExtra || outbox[n-1].Offset >= r.committedEnd:
		return false
	case r.Replica.LacksRoom() && r.stage.outbox.busyPartitions() >= len(target.Partitions):
		return false // the destination may be full too, and other topics need the remaining room
	}
	pause := int64(stageWaitMin)
	if !r.lastFull {
		pause = min(max(pause, (r.Shard.WallMillis()-outbox[0].Due)/4), stageWaitMax)
	}
	pause = min(pause, r.recurring.nextAfter(r.lastMillis)-r.lastMillis) // this adds at most one round per second
	wait := r.lastAt + pause*int64(time.Millisecond) - r.Shard.Now
	if wait > 0 && outbox[0].Offset < r.lastOffset {
		r.wakeIn(wait)
		return false
	}
	return true
}

func (r *releaser) run(target *core.Topic) {
	if r.table.Standby() { // it only drops the messages that the source has delivered
		r.refresh(r.table.Runs)
		r.take(state.Start.Due)
		r.consume()
		return
	}
	if target.Config.Mirror || !r.mayStage(target) { // another cluster delivers a demoted topic's messages
		return
	}
	now := r.Shard.WallMillis()
	r.stage.partitions = uint32(len(target.Partitions))
	r.stage.skipStalled()
	r.recurring.fire(&r.stage, now)
	r.takeEarly(now)
	r.refresh(r.table.Runs)
	if last := r.take(min(now, r.in.horizon())); last != state.Start {
		r.change.ops.Released(state.Mark{Below: r.in.next, UpTo: last})
	}
	r.consume()
	if len(r.stage.batches) > 0 {
		r.lastAt, r.lastOffset, r.lastFull = r.Shard.Now, r.Replica.LogEndOffset(), r.stage.full()
		r.lastMillis = max(0, now)
		r.stage.close()
	}
	if next := min(r.next, r.recurring.nextAfter(now), now+recheckInterval/int64(time.Millisecond)); next > now {
		r.wakeIn(next*int64(time.Millisecond) - r.Shard.Wall)
	}
}

// take adds the messages due up to a time to the current round of delivery, and returns the
// position of the last one.
func (r *releaser) take(until int64) (last state.Position) {
	last = state.Start
	memtable := &r.in.memtable
	slice := r.Shard.BeginSlice(port.ForegroundSlice)
	for n := 1; n <= stepMessagesMax && !r.stage.full(); n++ {
		if n%messagesPerTimeCheck == 0 && slice.Over() {
			r.stage.cutShort = len(r.stage.batches) > 0
			break
		}
		var m message
		c, known := r.first(memtable.first())
		switch {
		case !known:
			return last
		case c != nil:
			m = c.head
		case len(memtable.heap) > 0:
			m = memtable.heap[0]
		default:
			r.next = state.End.Due
			return last
		}
		if r.isPending(m) {
			if r.next = m.Due; m.Due > until {
				return last
			}
			if !r.stage.makeRoom(&m) {
				break
			}
			r.content.decode(m)
			r.stage.add(&r.content, state.LaneDelayed)
			last = m.Position
		}
		if c != nil {
			c.pop()
		} else {
			memtable.pop()
		}
	}
	r.wake()
	return last
}
