package groups

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// progress is the clients' view of a group's progress in a partition: the commits attempted and
// confirmed, and the assigned owners. Once a higher owner epoch is confirmed, an owner with a lower
// epoch must not change anything.
type progress struct {
	group *consumerGroup
	log   *client.LedgerLog

	attempts map[try]int // how often each may have taken effect
	highest  int64       // the highest epoch ever sent
	seeks    []try
	resets   []try // the seeks that may have been to the log start
	facts    []fact
	owner    int64 // the highest epoch durably confirmed as owner

	owners        map[int64]*member // by the epoch of their assignment
	assignedEpoch int64             // the highest such epoch
	assignedTo    *member
	assignedAt    int64
	read          []span // ranges that the group read or may skip
}

// try is a commit or seek that was sent.
type try struct{ epoch, offset int64 }

// fact is a lower bound on the owner epoch and the committed offset. Only a seek under a higher
// epoch may lower the offset.
type fact struct {
	try
	survives world.Exit // the worst one
}

// span is a range of offsets.
type span struct{ base, next int64 }

// groupGuarantees is a snapshot of the guarantees when a request was sent.
type groupGuarantees struct {
	owner      int64
	facts      []fact
	forgotten  int
	logs       client.Guarantees
	syncedFrom int64
}

func (p *progress) guaranteed() groupGuarantees {
	return groupGuarantees{p.owner, slices.Clone(p.facts), p.group.forgotten, p.log.Guaranteed(), p.log.SyncedFrom}
}

func (p *progress) fail(format string, args ...any) {
	p.log.Fail("group %s: "+format, append([]any{p.group.name}, args...)...)
}

// tries records that a commit was sent.
func (p *progress) tries(t try) {
	p.attempts[t]++
	p.highest = max(p.highest, t.epoch)
}

// rejected withdraws a commit that the broker rejected.
func (p *progress) rejected(t try) { p.attempts[t]-- }

// owned records that an epoch durably owns the partition.
func (p *progress) owned(epoch int64) {
	p.highest = max(p.highest, epoch)
	if !p.group.loose {
		p.owner = max(p.owner, epoch)
	}
}

// learn records that an offset is committed.
func (p *progress) learn(epoch, offset int64, synced bool) {
	t := p.log.Topic
	if p.group.loose || offset < 0 || !synced && t.Shaky() {
		return
	}
	f := fact{try{epoch, offset}, world.ExitClean}
	switch {
	case synced || t.Certain && t.Current == proto.DurabilitySync:
		f.survives = world.ExitPowerLoss
	case t.Certain && t.Current == proto.DurabilityBatch:
		f.survives = world.ExitCrash
	}
	for _, old := range p.facts {
		if old.survives >= f.survives && old.epoch >= f.epoch && old.offset >= f.offset {
			return
		}
	}
	p.facts = slices.DeleteFunc(p.facts, func(old fact) bool {
		return old.survives <= f.survives && old.epoch <= f.epoch && old.offset <= f.offset
	})
	p.facts = append(p.facts, f)
}

// holds reports whether an offset committed under owner is consistent with f.
func (p *progress) holds(f try, owner, offset int64) bool {
	if offset >= f.offset {
		return true
	}
	return slices.ContainsFunc(p.seeks, func(s try) bool {
		return s.epoch > f.epoch && s.epoch <= owner && s.offset <= offset
	})
}

// observe checks the committed offset and owner epoch in a FETCH_OFFSETS result. They must reflect
// everything that had been acknowledged when the request was sent, which is recorded in then. If took
// is set, the request also took over the partition.
func (p *progress) observe(r *proto.FetchOffsetsResult, then groupGuarantees, took bool) {
	w := p.group.world
	w.Note("committed", int64(p.group.number), p.log.Key(), r.Committed, r.OwnerEpoch)
	p.log.Bounds(r.LogStartOffset, r.HighWatermark, then.logs)
	if !p.group.loose && p.group.forgotten == then.forgotten {
		if r.OwnerEpoch < then.owner {
			p.fail("epoch %d is said to own it, and %d has taken over durably", r.OwnerEpoch,
				then.owner)
		}
		for _, f := range then.facts {
			if r.OwnerEpoch < f.epoch || !p.holds(f.try, r.OwnerEpoch, r.Committed) {
				p.fail("%d is committed, of owner %d, and %d was acknowledged to epoch %d",
					r.Committed, r.OwnerEpoch, f.offset, f.epoch)
			}
		}
	}
	// After durability is raised, the high watermark recovers once a later batch is synced.
	if r.Committed > r.HighWatermark && then.syncedFrom >= p.log.Topic.RaisedAt {
		p.fail("%d is committed, above the high watermark %d", r.Committed, r.HighWatermark)
	}
	p.resets = slices.DeleteFunc(p.resets, func(s try) bool {
		return s.epoch <= r.OwnerEpoch && s.offset > r.LogStartOffset
	})
	if r.Committed >= 0 && !p.tried(r.OwnerEpoch, r.Committed) && !p.followsLogStart(r) && !p.startsWhereAdded(r) {
		p.fail("%d is committed, of owner %d, and no member has tried that with success",
			r.Committed, r.OwnerEpoch)
	}
	if took {
		p.owned(r.OwnerEpoch)
	}
	p.learn(r.OwnerEpoch, r.Committed, false)
}

// tried reports whether an offset may have been committed under the owner epoch or an earlier one.
func (p *progress) tried(owner, offset int64) bool {
	for t, n := range p.attempts {
		if n > 0 && t.offset == offset && t.epoch <= owner {
			return true
		}
	}
	return false
}

// followsLogStart reports whether a reset to the earliest offset explains a response. Such a group stays at
// the log start until its next commit (C7).
func (p *progress) followsLogStart(r *proto.FetchOffsetsResult) bool {
	return r.Committed == r.LogStartOffset && r.Metadata == "" && // a member's commit has metadata
		slices.ContainsFunc(p.resets, func(s try) bool { return p.attempts[s] > 0 && s.epoch <= r.OwnerEpoch })
}

// startsWhereAdded reports whether a response has the log start that the broker commits for a member in an added
// partition. It does that only for a group that has an offset in an older partition.
func (p *progress) startsWhereAdded(r *proto.FetchOffsetsResult) bool {
	if !p.log.Added || r.Committed > r.LogStartOffset || r.Metadata != "" || r.OwnerEpoch <= 0 {
		return false
	}
	return slices.ContainsFunc(p.group.progress, func(older *progress) bool {
		return older.log.Topic == p.log.Topic && older.log.Number < p.log.Number && len(older.attempts) > 0
	})
}

// give records that the partition was assigned to a member, in response to a request sent at sent.
func (p *progress) give(m *member, epoch, sent int64) {
	if other := p.owners[epoch]; other != nil && other != m {
		p.fail("%s and %s are told to own it under epoch %d", other.id, m.id, epoch)
	}
	p.owners[epoch] = m
	if p.assignedTo != nil && p.assignedTo != m && epoch < p.assignedEpoch && p.assignedAt <= sent {
		p.fail("%s is given it under epoch %d after %s had it under %d", m.id, epoch, p.assignedTo.id,
			p.assignedEpoch)
	}
	for _, other := range p.group.members {
		if held, ok := other.ownedEpochs[p]; ok && other != m && held < epoch && other.sure() {
			p.fail("%s is given it under epoch %d, and %s, which has it under %d, has not given it up",
				m.id, epoch, other.id, held)
		}
	}
	if epoch > p.assignedEpoch {
		p.assignedEpoch, p.assignedTo, p.assignedAt = epoch, m, p.group.world.Clock.Elapsed
	}
}

// excuse marks offsets as read because the group is allowed to skip them.
func (p *progress) excuse(base, next int64) { p.cover(base, next) }

// cover counts offsets as read.
func (p *progress) cover(base, next int64) {
	if next <= base {
		return
	}
	i, _ := slices.BinarySearchFunc(p.read, base, func(s span, at int64) int {
		if s.next < at {
			return -1
		}
		return 1
	})
	k := i
	for k < len(p.read) && p.read[k].base <= next {
		base, next = min(base, p.read[k].base), max(next, p.read[k].next)
		k++
	}
	p.read = slices.Replace(p.read, i, k, span{base, next})
}

func (p *progress) covers(offset int64) bool {
	return slices.ContainsFunc(p.read, func(s span) bool {
		return s.base <= offset && offset < s.next
	})
}

// ended drops the facts that do not survive a process crash or power cut.
func (g *Run) ended(how world.Exit) {
	for _, c := range g.all {
		for _, p := range c.progress {
			p.facts = slices.DeleteFunc(p.facts, func(f fact) bool { return f.survives < how })
		}
	}
}
