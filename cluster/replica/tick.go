package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// TickInterval is how often Tick is due.
	TickInterval = 100 * time.Millisecond

	// ticksPerLook is how often what got lost or found no room is tried again.
	ticksPerLook = 10

	// stalledLooksMin is after how many looks without progress a disk counts as stalled.
	stalledLooksMin = 2

	// silenceMax is how long a leader goes on without a majority.
	silenceMax = int64(time.Second)

	// tickLateMax is what one tick adds to a silence at most: after a pause of this process the
	// others get the time to be read before they count as silent.
	tickLateMax = int64(3 * TickInterval)
)

// Tick looks after what time brings; now is monotonic.
func (r *Replicator) Tick(now int64) {
	late := max(0, now-r.now-tickLateMax)
	r.now = now
	r.ticks++
	r.copyBudget = min(r.copyBudget, 0) + r.copyBytesPerTick()
	silence := false
	for _, n := range r.nodes {
		n.paused = false
		n.heard += late
		was := n.silent
		n.silent = now-n.heard >= silenceMax
		silence = silence || n.silent && !was
	}
	for _, id := range r.later {
		if p := &r.partitions[id.slot]; int(id.other) < len(p.others) &&
			p.others[id.other].stream == id.stream {
			r.ask(p, &p.others[id.other])
		}
	}
	r.later = r.later[:0]
	r.tellNews()
	r.tickFills()
	r.announceFull()
	look := r.ticks%ticksPerLook == 0
	if !look && !silence { // a majority is lost when one more falls silent
		return
	}
	r.stalled = r.stalled && !look
	if silence || r.store != nil && r.store.HasSeenDamage() {
		r.wakeAll()
	}
	for i, idle := range r.idle {
		if idle {
			continue
		}
		p := &r.partitions[i]
		if look && p.id != 0 && p.lookAtDisk() {
			r.stalled = true
		}
		if look {
			r.reportDamage(p)
		}
		switch {
		case p.id == 0 || p.role == follows:
		case !p.hears(r):
			r.resign(Slot(i), p)
		case look:
			r.lookAfter(Slot(i), p)
		}
		r.idle[i] = look && p.id != 0 && !p.dirty && p.isIdle()
	}
}

// lookAtDisk says whether the same entry, or a promise, has been waiting for the disk for too long.
func (p *partition) lookAtDisk() (stalled bool) {
	if p.kept == p.Promise && p.log.DurableIndex() >= min(p.undurable, p.log.Last().Index) {
		p.undurable, p.stalledLooks = p.log.Last().Index, 0
		return false
	}
	p.stalledLooks = min(p.stalledLooks+1, stalledLooksMin)
	return p.stalledLooks == stalledLooksMin
}

// Stalled says that this shard's disk does not get on, so that others had better lead.
func (r *Replicator) Stalled() bool { return r.stalled }

// hears says whether a majority of those that count was heard of in time.
func (p *partition) hears(r *Replicator) bool {
	return p.Reaches(func(node core.NodeID) bool {
		return node == r.id || !r.node(node).silent
	})
}

// lookAfter tries again what has had no answer.
func (r *Replicator) lookAfter(s Slot, p *partition) {
	p.held, p.copying = false, false
	for i := range p.others {
		if f := &p.others[i]; f.mode == silent && (p.opened || !f.answered) {
			r.ask(p, f)
		}
		if p.others[i].mode == lacks {
			r.offer(s, p, i)
		}
		r.confirm(p, &p.others[i])
		p.others[i].look(p.closed.Index, r.now)
	}
	r.awaitSuspects(s, p)
	r.discardBlocked(s, p)
	if !p.active || !p.opened {
		r.touch(s, p)
	}
}

// listNews has the followers told of a commit index, unless an entry does it before.
func (r *Replicator) listNews(s Slot, p *partition) {
	if p.news == newsNone {
		p.news = newsListed
		r.news = append(r.news, s)
	}
}

// tellNews tells what no entry has told for a whole tick. An idle partition costs nothing after
// that.
func (r *Replicator) tellNews() {
	list := r.news
	r.news = r.newsTold[:0]
	for _, s := range list {
		p := &r.partitions[s]
		due := p.news == newsDue
		if p.news = newsNone; !p.leading() {
			continue
		}
		if !due {
			p.news = newsDue
			r.news = append(r.news, s)
			continue
		}
		told := p.newsTold == p.commit
		p.newsTold = p.commit
		for i := range p.others {
			f := &p.others[i]
			if f.mode == streams && (!told || f.uninformed) {
				f.uninformed = !r.pack(s, p, i, p.closed, 0, nil, nil)
			}
			if f.uninformed && p.news == newsNone {
				p.news = newsDue
				r.news = append(r.news, s)
			}
		}
	}
	r.newsTold = list
}
