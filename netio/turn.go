package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// answersPerTurn bounds what one turn takes out of each answer ring, so that
	// sockets are read between turns.
	answersPerTurn = 1024

	// answersPerBatch is after how many answers their room goes back to the shard.
	answersPerBatch = 64

	// roomWait is after how many nanoseconds the reactor looks again whether there is
	// room in a ring or a socket has taken its output; a socket is looked at less and
	// less often, down to roomWait << roomWaitShiftMax.
	roomWait         = int64(1e6)
	roomWaitShiftMax = 5
)

// Flush ends an event: what was sent is shown to the shards, what was answered
// is written to the sockets. When something waits for room it says after how many
// nanoseconds the next Turn is wanted although nothing else happens, else 0.
func (r *Reactor) Flush() (wait int64) {
	if r.flushing { // a write has failed, and its connection is lost within it
		return 0
	}
	r.flushing = true
	again := false
	for i := 0; i < len(r.dirty); i++ { // a flush may make others dirty
		c := r.dirty[i]
		c.dirty = false
		c.flush()
	}
	clear(r.dirty)
	r.dirty = r.dirty[:0]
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
		return roomWait
	case len(r.blocked) > 0:
		return roomWait << min(r.looks, roomWaitShiftMax)
	}
	return 0
}

// Turn takes answers out of the rings, looks after what waits for room, and
// flushes. Its result is Flush's.
func (r *Reactor) Turn() (wait int64) {
	r.begin()
	for shard, link := range r.links {
		taken := 0
		for ; taken < answersPerTurn; taken++ {
			a := link.Answers.Peek()
			if a == nil {
				break
			}
			r.deliver(core.ShardID(shard), a)
			link.Answers.Drop()
			if taken%answersPerBatch == answersPerBatch-1 {
				link.Answers.Free()
			}
		}
		link.Answers.Free()
		if taken == answersPerTurn {
			link.Reactor.Kick() // the rest has the next turn
		}
	}
	r.unblock()
	r.shedUnsent(2*r.settings.UnsentMemory, 0, nil)
	r.resume()
	r.runTasks()
	wait = r.Flush()
	if !r.page.fresh() {
		r.Stats.MissingTopics = r.missing.awaited(r.view, r.awake)
		r.page.publish(&r.Stats)
	}
	return wait
}

// Tick is called about ten times a second: a Turn that looks after deadlines first.
func (r *Reactor) Tick() (wait int64) {
	r.begin()
	for i := range r.slots {
		if c := r.slots[i].conn; c != nil {
			c.tick()
		}
	}
	r.shedUnsent(r.settings.UnsentMemory, unsentStallMax, nil)
	r.idle.tick(r.now, r.Stats.BatchesReceived, r.links)
	return r.Turn()
}

// Paused tells the reactor that it stood still for some nanoseconds, as in SIGSTOP or
// while the machine slept. Without it the next tick would end every connection that
// was in the middle of a request.
func (r *Reactor) Paused(time int64) { r.asleep += time }

// deliver hands one answer to its session.
func (r *Reactor) deliver(shard core.ShardID, a *mail.Answer) {
	c := r.conn(a.Conn)
	if c != nil && a.Batches != nil {
		r.Refresh() // the records may be newer than the turn
		r.gate.follow(r.view)
		c.admit()
	}
	if c == nil || c.state != connOpen || a.Batches != nil && c.login.ended != "" {
		r.Return(shard, a.Batches)
		return
	}
	if a.Kind == mail.AnswerProduce && c.holdAck(shard, a) {
		return
	}
	c.session.Answer(shard, a)
}

// unblock looks whether sockets have taken what was written to them.
func (r *Reactor) unblock() {
	r.looks++
	r.unsent = 0
	kept := r.blocked[:0]
	for _, c := range r.blocked {
		switch {
		case c.state == connClosed:
			c.blocked = false
		case c.socket.Buffered() == 0:
			c.blocked = false
			r.looks = 0
			c.touch()
			if c.state == connOpen {
				c.session.Room()
			}
		default:
			kept = append(kept, c)
			r.unsent += c.unsentBytes()
		}
	}
	clear(r.blocked[len(kept):])
	r.blocked = kept
}

// resume lets sessions go on whose requests found no room.
func (r *Reactor) resume() {
	waiting := r.waiting
	r.waiting = nil
	for _, c := range waiting {
		c.waiting = false
		if c.state == connOpen {
			c.session.Room()
		}
	}
}
