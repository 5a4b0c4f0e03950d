package netio

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// responsesPerTurn limits the responses read from each ring per turn, so that sockets are read
	// between turns.
	responsesPerTurn = 1024

	// responsesPerBatch is how many responses are read before their ring slots are freed.
	responsesPerBatch = 64

	// blockedPollInterval is the interval, in nanoseconds, for polling a full ring or a blocked
	// socket. For sockets, it backs off to blockedPollInterval << blockedPollShiftMax. On
	// Linux, the loop also runs a turn as soon as a blocked socket becomes writable.
	blockedPollInterval = int64(1e6)
	blockedPollShiftMax = 5

	// tickSlice is the time that a turn spends on the deadlines of connections, and on each TimeSlice, in nanoseconds.
	tickSlice         = int64(250e3)
	ticksPerTimeCheck = 32
)

// Flush ends an event: it publishes requests to the shards and writes responses to the sockets. If
// anything is blocked, it returns the nanoseconds until the next Turn is needed. Otherwise, it
// returns 0.
func (r *Reactor) Flush() (wait int64) {
	if r.flushing { // reentered because a failed write closed its connection
		return 0
	}
	r.flushing = true
	again := false
	for i := 0; i < len(r.dirty); i++ { // a flush may make others dirty
		c := r.dirty[i]
		if c.flushLast {
			c.flushLast, r.dirty = false, append(r.dirty, c)
			continue
		}
		c.dirty = false
		c.flush()
	}
	clear(r.dirty)
	r.dirty, r.unflushed = r.dirty[:0], 0
	for i, link := range r.links {
		backlog := &r.backlogs[i]
		for backlog.Len() > 0 && link.Requests.Stage(*backlog.Front()) {
			backlog.Pop()
			r.unpublished[i] = true
		}
		again = again || backlog.Len() > 0
		if r.unpublished[i] {
			link.Requests.Publish()
			if r.unpublished[i] = r.kickLater; !r.kickLater {
				link.Shard.Kick()
			}
		}
	}
	r.flushing = false
	switch {
	case again || len(r.waiting) > 0:
		return blockedPollInterval
	case len(r.blocked) > 0:
		return blockedPollInterval << min(r.blockedPolls, blockedPollShiftMax)
	case r.hasLeaderNews():
		return max(r.news.pauseUntil-r.now, blockedPollInterval)
	}
	return 0
}

// Turn delivers responses from the rings, retries blocked work, and returns the result of Flush.
func (r *Reactor) Turn() (wait int64) {
	r.beginEvent()
	r.announceLeaders()
	if r.unticked > 0 {
		r.tickConnections()
	}
	for shard, link := range r.links {
		taken := 0
		for ; taken < responsesPerTurn; taken++ {
			a := link.Responses.Peek()
			if a == nil || r.pause.postpones(a) {
				break
			}
			r.deliver(core.ShardID(shard), a)
			link.Responses.Advance()
			if taken%responsesPerBatch == responsesPerBatch-1 {
				link.Responses.Free()
			}
		}
		link.Responses.Free()
		if taken == responsesPerTurn {
			link.Reactor.Kick() // handle the rest in the next turn
		}
	}
	r.unblock()
	r.limitUnsent(nil)
	r.resume()
	r.runTasks()
	wait = r.Flush()
	if r.snapshots.requested.Load() {
		r.Stats.MissingTopics = r.missing.awaited(r.view, r.uptime)
		r.Stats.FailedReads = r.FailedReads()
		r.Stats.RejectedLogins = r.rejected.recent(r.uptime)
		r.snapshots.publish(&r.Stats)
	}
	return wait
}

// Tick checks deadlines and then runs a Turn. It is called about ten times a second.
func (r *Reactor) Tick() (wait int64) {
	r.beginEvent()
	if r.now-r.readingSince >= readRound {
		r.readUpTo, r.readingSince = r.readingSince, r.now
	}
	if r.ticks++; r.ticks == 1 {
		r.views.Shards.AddReactor()
	}
	r.unticked = len(r.slots)
	r.Memory.connections.Set(int(r.Stats.Connections) * r.settings.ConnectionBytes)
	r.shedUnsent(r.Memory.Unsent.Limit()/2, unsentStallMax, nil)
	r.findShortShards()
	r.trimBuffers()
	r.trimmer.tick(r.now, r.Stats.BatchesReceived, r.links)
	return r.Turn()
}

// tickConnections checks the deadlines of connections for up to tickSlice, and requests another turn
// if any are left. It continues where it stopped, even if the next Tick comes first.
func (r *Reactor) tickConnections() {
	for end := r.clock.Monotonic() + tickSlice; r.unticked > 0; {
		r.unticked--
		r.nextTicked %= len(r.slots)
		if c := r.slots[r.nextTicked].conn; c != nil {
			c.tick()
		}
		if r.nextTicked++; r.nextTicked%ticksPerTimeCheck == 0 && r.clock.Monotonic() >= end {
			r.links[0].Reactor.Kick()
			return
		}
	}
	r.nextTicked = 0
}

// RecordSuspend records that the process was suspended for the given nanoseconds, as by SIGSTOP or
// system sleep. That time does not count toward deadlines. If it did, the next tick would close
// every connection that is in the middle of a request.
func (r *Reactor) RecordSuspend(time int64) { r.suspended += time }

// readRound is the least time from a tick to the one by which the reactor has read every socket that was ready.
const readRound = int64(250 * time.Millisecond)

// EarliestArrival returns a time, on the clock of Now, before which the bytes that the reactor is reading can't have
// reached their socket. It is normally less than a second ago. After a suspension, it is before the suspension.
func (r *Reactor) EarliestArrival() int64 { return r.readUpTo }

// deliver passes a shard's response to its session.
func (r *Reactor) deliver(shard core.ShardID, a *mail.Response) {
	if a.Kind == mail.ResponsePause || a.Kind == mail.ResponseResume || a.Kind == mail.ResponseMoved {
		r.handleMove(shard, a)
		return
	}
	r.writes.answered(a)
	c := r.conn(a.Conn)
	if c != nil && a.Batches != nil {
		r.Refresh() // the records may be newer than the turn
		r.auth.update(r.view)
		c.enforcePolicy()
	}
	if c == nil || c.state != connOpen || a.Batches != nil && c.login.endReason != "" {
		r.Return(shard, a.Batches)
		return
	}
	if a.Kind == mail.ResponseProduce && c.holdAck(shard, a) {
		return
	}
	c.session.HandleResponse(shard, a)
}

// unblock resumes the connections whose sockets have accepted all buffered output.
func (r *Reactor) unblock() {
	r.blockedPolls++
	r.unsent = 0
	kept := r.blocked[:0]
	for _, c := range r.blocked {
		switch {
		case c.state == connClosed:
			c.blocked = false
		case c.socket.Buffered() == 0:
			c.blocked = false
			r.blockedPolls = 0
			c.markDirty()
			if c.state == connOpen {
				c.session.Resume()
			}
		default:
			kept = append(kept, c)
			r.unsent += c.unsentBytes()
		}
	}
	clear(r.blocked[len(kept):])
	r.blocked = kept
}

// resume wakes the sessions that called AwaitTurn.
func (r *Reactor) resume() {
	waiting := r.waiting
	r.waiting = r.spareWaiting
	for _, c := range waiting {
		c.waiting = false
		if c.state == connOpen {
			c.session.Resume()
		}
	}
	clear(waiting)
	r.spareWaiting = waiting[:0]
}
