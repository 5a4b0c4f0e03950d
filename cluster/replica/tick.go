package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// TickInterval is how often Tick must be called.
	TickInterval = 100 * time.Millisecond

	// ticksPerLook is the interval of the periodic check, which retries lost or rejected requests.
	ticksPerLook = 10

	// stalledLooksMin is the number of checks without progress after which a disk counts as
	// stalled.
	stalledLooksMin = 2

	// silenceMax is how long a leader keeps leading without hearing from a majority.
	silenceMax = int64(time.Second)

	// tickLateMax caps how much one tick adds to a node's silence. After this process was paused,
	// there is time to read the other nodes' messages before they count as silent.
	tickLateMax = int64(3 * TickInterval)
)

// Tick runs the timers. now is a monotonic time.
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
	if !look && !silence { // a quorum can be lost only when another node falls silent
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

// lookAtDisk reports whether the same entry, or a promise, has waited too long for the disk.
func (p *partition) lookAtDisk() (stalled bool) {
	if p.kept == p.Promise && p.log.DurableIndex() >= min(p.undurable, p.log.Last().Index) {
		p.undurable, p.stalledLooks = p.log.Last().Index, 0
		return false
	}
	p.stalledLooks = min(p.stalledLooks+1, stalledLooksMin)
	return p.stalledLooks == stalledLooksMin
}

// Stalled reports whether this shard's disk is making no progress, so other nodes should lead.
func (r *Replicator) Stalled() bool { return r.stalled }

// hears reports whether a quorum was heard from recently.
func (p *partition) hears(r *Replicator) bool {
	return p.Reaches(func(node core.NodeID) bool {
		return node == r.id || !r.node(node).silent
	})
}

// lookAfter is a leader's periodic check. It retries requests that got no response.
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
	r.awaitAll(s, p)
	r.yieldIfFull(s, p)
	r.discardBlocked(s, p)
	if !p.active || !p.opened {
		r.touch(s, p)
	}
}

// listNews schedules sending the commit index to the followers, unless an entry carries it first.
func (r *Replicator) listNews(s Slot, p *partition) {
	if p.news == newsNone {
		p.news = newsListed
		r.news = append(r.news, s)
	}
}

// tellNews sends the commit indexes that no entry has carried for a whole tick. After that, an idle
// partition costs nothing.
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
