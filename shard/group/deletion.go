package group

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group/cursor"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A group is deleted in three steps: every shard reports the group's committed offsets, every shard
// durably deletes them, and then the coordinator deletes the group. An expired group is kept if the
// first step finds a recent commit, or that it is a queue group whose progress is still needed. A
// crash in between leaves a group without offsets, which is deleted again.
//
// A late request cannot harm a new group with the same name, because it deletes nothing owned at an
// epoch above the old group's.

// deletionsMax bounds the groups of one coordinator whose offsets are being deleted at a time.
const deletionsMax = 64

// deletion is a group deletion in progress.
type deletion struct {
	coordinator *Coordinator
	name        string
	request     *mail.Request // the DELETE_GROUP; nil if the group expired
	// An offset commit after this time (in milliseconds of the steady clock) cancels the deletion,
	// unless the certain field is set.
	before  int64
	certain bool

	message     mail.Message // the current step's request
	timer       port.Timer   // in a cluster, resends after leader changes
	rpcs        []port.RPC   // one for each shard
	outstanding int          // responses outstanding
	deleting    bool         // the second step
	owner       int64        // the highest epoch that owns a partition
	latest      int64        // wall clock of the latest commit, milliseconds; 0 none
	needed      bool         // some partition needs the progress of this queue group
}

// later returns the later of two wall-clock timestamps, compared in steady time. 0 means none.
func (m *Shard) later(a, b int64) int64 {
	if a == 0 || b != 0 && m.SteadyOf(b) > m.SteadyOf(a) {
		return b
	}
	return a
}

func (c *Coordinator) delete(r *mail.Request, b *proto.DeleteGroupRequest) *proto.Error {
	e, err := c.existing(b.Group)
	if err != nil {
		return err
	}
	if len(e.Members) > 0 {
		return notEmpty(e)
	}
	if c.deleting >= deletionsMax || !c.shard().CanSendRPC() {
		return errOverloadedGroups
	}
	request := *r
	c.beginDeletion(e, &deletion{request: &request, certain: true})
	return nil
}

// beginDeletion asks every shard for the group's committed offsets.
func (c *Coordinator) beginDeletion(e *groupState, d *deletion) {
	d.coordinator, d.name, d.owner = c, e.Name, e.LastEpoch
	e.deletion = d
	c.deleting++
	d.broadcast(mail.Message{Kind: mail.MessageFindOffsets, Group: d.name})
}

// broadcast sends a request to every shard.
func (d *deletion) broadcast(message mail.Message) {
	m := d.coordinator.shard()
	view := m.Ports.View() // the epoch and the shards must come from the same view
	if m.Options.Cluster != nil {
		message.Epoch = view.Epoch()
		m.Wheel.Arm(&d.timer, d, m.Now+deletionCheckInterval)
	}
	d.message = message
	shards := m.Addresses(view)
	d.rpcs, d.outstanding = make([]port.RPC, len(shards)), len(shards)
	for i, to := range shards {
		message.To = to
		m.SendRPC(&d.rpcs[i], d, &message)
	}
}

// deletionCheckInterval is how often a deletion that waits for shards checks the metadata.
const deletionCheckInterval = int64(250 * time.Millisecond)

// Expire restarts the step if partition leaders may have changed since the requests were sent.
func (d *deletion) Expire() {
	m := d.coordinator.shard()
	if m.Ports.View().Epoch() == d.message.Epoch {
		m.Wheel.Arm(&d.timer, d, m.Now+deletionCheckInterval)
		return
	}
	d.cancelRPCs()
	d.broadcast(d.message)
}

// cancelRPCs cancels the outstanding requests.
func (d *deletion) cancelRPCs() {
	d.coordinator.shard().Wheel.Disarm(&d.timer)
	for i := range d.rpcs {
		d.rpcs[i].Cancel()
	}
}

// FindOffsets responds with a summary of a group's commits to this shard's partitions.
func (m *Shard) FindOffsets(r *mail.Message) {
	answer := mail.Message{Owner: -1}
	for _, cs := range m.cursorPartitions {
		s, ok := cs.Table.Get(r.Group)
		if !ok || cs.Retired {
			continue
		}
		answer.Owner = max(answer.Owner, s.Owner, cs.Table.StartEpoch(r.Group))
		if s.Offset >= 0 {
			answer.Time = m.later(answer.Time, s.Time)
		}
		if cs.hasStagedOffset(r.Group) { // it counts as a commit that was made just now
			answer.Time = m.later(answer.Time, m.StampMillis())
		}
		if cs.needsProgress(r.Group, s.Offset) {
			answer.Records++
		}
	}
	m.AnswerRPC(r.From, r.RequestID, answer)
}

// needsProgress reports whether a queue group's state must be kept. Without that state, finished
// jobs could run again, or retention could delete jobs that are unfinished or not yet produced.
func (cs *Cursors) needsProgress(group string, committed int64) bool {
	reached := committed
	for _, w := range cs.Table.Windows(group) {
		reached = max(reached, w.High())
	}
	return reached > int64(cs.Replica.LogStartOffset()) ||
		cs.Table.Window(group) != nil && cs.Topic.Config.KeepsUnfinished()
}

// cursorDeletion is a shard's part: the entries that delete a group's offsets from its partitions.
type cursorDeletion struct {
	shard       *Shard
	outstanding int
	lost        bool // an entry did not reach the disk

	from      mail.Address // the requester
	requestID uint64       // 0 if no response is expected
}

// DeleteOffsets deletes a group's offsets from this shard's partitions.
func (m *Shard) DeleteOffsets(r *mail.Message) {
	if slices.ContainsFunc(m.deletions, func(d *cursorDeletion) bool {
		return d.from == r.From && d.requestID == r.RequestID
	}) {
		return // a retry; the response follows when the deletion is durable
	}
	d := &cursorDeletion{shard: m, from: r.From, requestID: r.RequestID}
	m.deletions = append(m.deletions, d)
	m.deleteCursors(r.Group, r.Owner, d)
}

// deleteCursors writes the deletion entries, skipping partitions owned at a higher epoch.
func (m *Shard) deleteCursors(group string, owner int64, d *cursorDeletion) {
	d.outstanding = 1
	for _, cs := range m.cursorPartitions {
		if _, ok := cs.Table.Get(group); ok && !cs.Retired && !cs.hasNewerOwner(group, owner) {
			d.outstanding++
			cs.Write(&CursorWrite{Entry: cursor.Entry{Kind: cursor.Delete, Group: group},
				Waiter: d})
		}
	}
	d.done()
}

// Written marks one partition as done.
func (d *cursorDeletion) Written(*CursorWrite, cursor.Outcome) { d.done() }

// Failed also marks one partition as done. Either the partition was deleted or the entry was lost.
func (d *cursorDeletion) Failed(_ *CursorWrite, err *proto.Error) {
	d.lost = d.lost || err.Code != proto.CodeUnknownTopic
	d.done()
}

// done marks one partition as done, and responds to the coordinator after the last. If any entry
// was lost, it does not respond, and the coordinator retries.
func (d *cursorDeletion) done() {
	if d.outstanding--; d.outstanding > 0 || d.requestID == 0 {
		return
	}
	m := d.shard
	m.deletions = slices.DeleteFunc(m.deletions, func(o *cursorDeletion) bool { return o == d })
	if !d.lost {
		m.AnswerRPC(d.from, d.requestID, mail.Message{})
	}
}

// Answered handles a shard's response, and starts the next step after the last one.
func (d *deletion) Answered(answer *mail.Message) {
	c := d.coordinator
	e := c.ByName[d.name]
	if e == nil || e.deletion != d || c.partition.Retired {
		return
	}
	m := c.shard()
	if !d.deleting {
		d.owner, d.latest = max(d.owner, answer.Owner), m.later(d.latest, answer.Time)
		d.needed = d.needed || e.Kind == Queue && answer.Records > 0
	}
	if d.outstanding--; d.outstanding > 0 {
		return
	}
	m.Wheel.Disarm(&d.timer)
	kept := !d.certain && d.latest != 0 && m.SteadyOf(d.latest) > d.before
	needed := !d.certain && d.needed
	if !d.deleting && !kept && !needed {
		d.deleting, d.certain = true, true
		d.broadcast(mail.Message{Kind: mail.MessageDeleteOffsets, Group: d.name, Owner: d.owner})
		return
	}
	e.deletion = nil
	c.deleting--
	if kept { // there was a recent commit
		e.EmptySince, e.Dirty = d.latest, true
		c.Changed(e)
		return
	}
	if needed {
		e.neededAt = m.SteadyNow()
		return
	}
	c.epochFloor = max(c.epochFloor, e.LastEpoch)
	c.remove(e)
	m.Wheel.Disarm(&e.timer)
	e.Dirty = true
	if !e.dirty {
		e.dirty = true
		c.dirty = append(c.dirty, e)
	}
	c.scheduleFlush()
	if d.request == nil {
		c.expired = append(c.expired, e.Name)
	} else {
		c.reply(d.request, e, &proto.DeleteGroupResponse{Epoch: e.LastEpoch}, nil)
	}
}

// armSweep schedules the next sweep of empty groups.
func (c *Coordinator) armSweep() {
	m := c.shard()
	every := min(max(int64(m.Options.OffsetsRetention)/8, int64(100*time.Millisecond)),
		int64(time.Minute))
	if c.swept != "" {
		every = int64(100 * time.Millisecond)
	}
	m.Wheel.Arm(&c.sweep, c, m.Now+every)
}

// sweepMax bounds the groups that one step of the sweep checks.
const sweepMax = 1_000

// Expire deletes groups that have been empty for too long, a few at a time.
func (c *Coordinator) Expire() {
	m := c.shard()
	c.logExpired()
	before := m.SteadyNow() - m.Options.OffsetsRetention.Milliseconds()
	from, found := slices.BinarySearch(c.sorted, c.swept)
	if found {
		from++
	}
	last, more := c.swept, false
	for n, name := range c.sorted[from:] {
		if c.deleting >= deletionsMax || n == sweepMax || !m.CanSendRPC() {
			more = true
			break
		}
		last = name
		if e := c.ByName[name]; len(e.Members) == 0 && m.SteadyOf(e.EmptySince) < before &&
			e.deletion == nil && !e.dirty && (e.neededAt == 0 || e.neededAt < before) {
			c.beginDeletion(e, &deletion{before: before})
		}
	}
	if c.swept = last; !more {
		c.swept = ""
	}
	c.armSweep()
}

// expiredNamesMax limits the group names in one log message, because a hundred thousand groups may
// expire at once.
const expiredNamesMax = 20

// logExpired logs the groups that expired since the last step of the sweep.
func (c *Coordinator) logExpired() {
	if len(c.expired) == 0 {
		return
	}
	m := c.shard()
	m.Ports.Log.Info("groups without members were forgotten, with what they had committed", "count",
		len(c.expired),
		"groups", c.expired[:min(len(c.expired), expiredNamesMax)], "offsets_retention",
		m.Options.OffsetsRetention.String())
	c.expired = nil
}
