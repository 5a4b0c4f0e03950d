package group

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group/cursor"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A group is deleted in three steps: every shard says what the group has committed, then every
// shard deletes that, durably, and then the coordinator deletes the group. One whose time is over
// stays when the first step finds that it has committed lately, or that it is a queue group whose
// progress is still needed. A crash in between leaves a group without offsets, which is deleted
// again.
//
// A question that comes late, when there is a new group of the name, does it no harm: it deletes
// nothing that is owned above the epochs of the old one.

// deletionsMax bounds the groups of one coordinator whose offsets are being deleted at a time.
const deletionsMax = 64

// deletion is a group on its way out.
type deletion struct {
	coordinator *Coordinator
	name        string
	request     *mail.Request // of DELETE_GROUP; nil when its time was over
	// steady time, milliseconds: later commits keep the group, unless it is certain to go
	before  int64
	certain bool

	message   mail.Message    // what is asked
	timer     port.Timer      // in a cluster: to ask anew when leaders have changed
	questions []port.Question // one for each shard
	left      int             // that are not answered
	deleting  bool            // the second step
	owner     int64           // the highest epoch that owns a partition
	latest    int64           // wall clock of the latest commit, milliseconds; 0 none
	needed    bool            // some partition needs the progress of this queue group
}

// later is the later one of two moments that carry the wall clock of theirs; 0 is none.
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
	if c.asking >= deletionsMax || !c.shard().MayAsk() {
		return errOverloadedGroups
	}
	request := *r
	c.beginDeletion(e, &deletion{request: &request, certain: true})
	return nil
}

// beginDeletion asks every shard what the group has committed.
func (c *Coordinator) beginDeletion(e *coordinated, d *deletion) {
	d.coordinator, d.name, d.owner = c, e.Name, e.Last
	e.deletion = d
	c.asking++
	d.ask(mail.Message{Kind: mail.MessageFindOffsets, Group: d.name})
}

// ask puts a question to every shard.
func (d *deletion) ask(message mail.Message) {
	m := d.coordinator.shard()
	if m.Options.Cluster != nil {
		message.Epoch = m.Ports.View().Epoch()
		m.Wheel.Arm(&d.timer, d, m.Now+deletionLookNanos)
	}
	d.message = message
	shards := m.Addresses()
	d.questions, d.left = make([]port.Question, len(shards)), len(shards)
	for i, to := range shards {
		message.To = to
		m.Ask(&d.questions[i], d, &message)
	}
}

// deletionLookNanos is how often a deletion that waits for shards looks at the metadata.
const deletionLookNanos = int64(250 * time.Millisecond)

// Expire begins the step again when partitions may have other leaders than those that were asked.
func (d *deletion) Expire() {
	m := d.coordinator.shard()
	if m.Ports.View().Epoch() == d.message.Epoch {
		m.Wheel.Arm(&d.timer, d, m.Now+deletionLookNanos)
		return
	}
	d.withdraw()
	d.ask(d.message)
}

// withdraw waits for no shard any more.
func (d *deletion) withdraw() {
	d.coordinator.shard().Wheel.Disarm(&d.timer)
	for i := range d.questions {
		d.questions[i].Withdraw()
	}
}

// FindOffsets tells what a group has committed to the partitions of this shard.
func (m *Shard) FindOffsets(r *mail.Message) {
	answer := mail.Message{Owner: -1}
	for _, cs := range m.cursorPartitions {
		s, ok := cs.Table.Get(r.Group)
		if !ok || cs.Gone {
			continue
		}
		answer.Owner = max(answer.Owner, s.Owner, cs.Table.Begun(r.Group))
		if s.Offset >= 0 {
			answer.Time = m.later(answer.Time, s.Time)
		}
		if cs.needsProgress(r.Group, s.Offset) {
			answer.Records++
		}
	}
	m.AnswerQuestion(r.From, r.Question, answer)
}

// needsProgress reports whether forgetting a queue group would run its finished jobs again, or let
// retention delete its unfinished ones, including those that have yet to arrive.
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
	shard *Shard
	left  int
	lost  bool // an entry did not reach the disk

	from     mail.Address // who waits for the answer
	question uint64       // 0: nobody does
}

// DeleteOffsets deletes what a group has committed to the partitions of this shard.
func (m *Shard) DeleteOffsets(r *mail.Message) {
	if slices.ContainsFunc(m.deletions, func(d *cursorDeletion) bool {
		return d.from == r.From && d.question == r.Question
	}) {
		return // a repetition: the answer comes when it is durable
	}
	d := &cursorDeletion{shard: m, from: r.From, question: r.Question}
	m.deletions = append(m.deletions, d)
	m.deleteCursors(r.Group, r.Owner, d)
}

// deleteCursors writes the entries, for partitions that nobody owns above an epoch.
func (m *Shard) deleteCursors(group string, owner int64, d *cursorDeletion) {
	d.left = 1
	for _, cs := range m.cursorPartitions {
		if _, ok := cs.Table.Get(group); ok && !cs.Gone && cs.Log != nil &&
			!cs.newer(group, owner) {
			d.left++
			cs.Write(&CursorWrite{Entry: cursor.Entry{Kind: cursor.Forget, Group: group},
				Waiter: d})
		}
	}
	d.done()
}

// Written counts one partition off whose entry took effect.
func (d *cursorDeletion) Written(*CursorWrite, cursor.Outcome) { d.done() }

// Failed does so too: the partition is deleted, or the entry is lost.
func (d *cursorDeletion) Failed(_ *CursorWrite, err *proto.Error) {
	d.lost = d.lost || err.Code != proto.CodeUnknownTopic
	d.done()
}

// done counts one partition off, and tells the coordinator when it was the last. It is not told of
// a deletion that is lost in part, and asks again.
func (d *cursorDeletion) done() {
	if d.left--; d.left > 0 || d.question == 0 {
		return
	}
	m := d.shard
	m.deletions = slices.DeleteFunc(m.deletions, func(o *cursorDeletion) bool { return o == d })
	if !d.lost {
		m.AnswerQuestion(d.from, d.question, mail.Message{})
	}
}

// Answered takes a shard's word, and goes on with the next step when it was the last one's.
func (d *deletion) Answered(answer *mail.Message) {
	c := d.coordinator
	e := c.ByName[d.name]
	if e == nil || e.deletion != d || c.partition.Gone {
		return
	}
	m := c.shard()
	if !d.deleting {
		d.owner, d.latest = max(d.owner, answer.Owner), m.later(d.latest, answer.Time)
		d.needed = d.needed || e.Kind == Queue && answer.Records > 0
	}
	if d.left--; d.left > 0 {
		return
	}
	m.Wheel.Disarm(&d.timer)
	kept := !d.certain && d.latest != 0 && m.SteadyOf(d.latest) > d.before
	needed := !d.certain && d.needed
	if !d.deleting && !kept && !needed {
		d.deleting, d.certain = true, true
		d.ask(mail.Message{Kind: mail.MessageDeleteOffsets, Group: d.name, Owner: d.owner})
		return
	}
	e.deletion = nil
	c.asking--
	if kept { // somebody has committed since
		e.EmptySince, e.Dirty = d.latest, true
		c.Changed(e)
		return
	}
	if needed {
		e.neededAt = m.SteadyNow()
		return
	}
	c.floor = max(c.floor, e.Last)
	c.remove(e)
	m.Wheel.Disarm(&e.timer)
	e.Dirty = true
	if !e.dirty {
		e.dirty = true
		c.dirty = append(c.dirty, e)
	}
	c.list()
	if d.request == nil {
		c.expired = append(c.expired, e.Name)
	} else {
		c.reply(d.request, e, &proto.DeleteGroupResponse{Epoch: e.Last}, nil)
	}
}

// armSweep sets when groups without members are looked at again.
func (c *Coordinator) armSweep() {
	m := c.shard()
	every := min(max(int64(m.Options.OffsetsRetention)/8, int64(100*time.Millisecond)),
		int64(time.Minute))
	if c.swept != "" {
		every = int64(100 * time.Millisecond)
	}
	m.Wheel.Arm(&c.sweep, c, m.Now+every)
}

// sweepMax bounds the groups that one step of the sweep looks at.
const sweepMax = 1_000

// Expire forgets groups that have had no members for too long, some at a time.
func (c *Coordinator) Expire() {
	m := c.shard()
	c.tellExpired()
	before := m.SteadyNow() - m.Options.OffsetsRetention.Milliseconds()
	from, found := slices.BinarySearch(c.sorted, c.swept)
	if found {
		from++
	}
	last, more := c.swept, false
	for n, name := range c.sorted[from:] {
		if c.asking >= deletionsMax || n == sweepMax || !m.MayAsk() {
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

// expiredNamesMax bounds the names in a line of the log: a hundred thousand groups may expire at a
// time.
const expiredNamesMax = 20

// tellExpired writes into the log which groups were forgotten since the last step of the sweep.
func (c *Coordinator) tellExpired() {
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
