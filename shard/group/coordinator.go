package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/datafolder"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Coordinator keeps the groups of one partition of core.GroupsTopic. Their state is the
// partition's log: a frame holds the whole record of each group that changed in a turn, or
// says that it is gone.
//
//	payload  version u8 (1) | entries to the end
//	entry    kind u8 (1 record, 2 gone) | name: length uvarint, bytes | body: length uvarint, bytes
//
// A command takes effect in memory at once and is answered when the record that shows it is
// durable, so what a member is told survives the coordinator. When a write fails, groups go
// back to their last durable record.
//
// Invariants: ByName holds exactly the groups of the log's end and those that are dirty;
// replies wait in the order of the log; floor is at least the last epoch of every group that
// is gone.
type Coordinator struct {
	partition *port.Partition
	groups    *Shard
	ByName    map[string]*coordinated
	peak      int      // of ByName
	sorted    []string // the names of ByName, ascending
	weight    int      // of ByName together
	Tally     tally
	floor     int64

	// whose record has to be stored, in the order in which they changed
	dirty   []*coordinated
	listed  bool                   // in Shard.groupsDirty
	fresh   []*groupReply          // of this turn: their record is in no frame yet
	waiting core.Queue[groupReply] // for their frame to be durable
	undo    core.Queue[groupUndo]  // of frames that are not durable
	sweep   port.Timer             // for groups without members
	asking  int                    // groups whose offsets are being dropped
	expired []string               // groups that were forgotten, and the log was not told
	swept   string                 // the last name that the sweep has looked at; empty: it begins
	pending pendingIDs

	limited   bool   // the command that is being handled has a quota on groups
	unchecked string // the group that this command would create

	looks   int   // topics that may be looked through for patterns now
	looksAt int64 // monotonic, when that was counted
}

// coordinated is one group with what the coordinator holds for it.
type coordinated struct {
	*Group
	coordinator *Coordinator
	timer       port.Timer
	record      []byte     // as last appended; nil: it is not in the log
	weight      int        // in coordinator.weight
	tally       tally      // in coordinator.tally
	stored      core.Index // of the last frame that says something of it
	dirty       bool       // in coordinator.dirty
	beats       map[*Member]*heartbeat
	deletion    *deletion
	// neededAt is when a queue group was last kept from expiring, in steady milliseconds.
	neededAt    int64
	movingSince int64 // monotonic, since when it is being shared out anew; 0: it is settled
	// epochs for commits of Kafka's clients: so many are left, up to last
	reserved  struct{ last, left int64 }
	changedBy map[mail.Address]uint64 // the last question of each shard that changed its settings
}

// groupReply is an answer that waits until what it tells is durable.
type groupReply struct {
	request mail.Request
	group   *coordinated
	body    any // or an *offsetsCall, which begins then and answers by itself
	err     *proto.Error
	index   core.Index
}

// groupUndo is what the log said of a group before a frame.
type groupUndo struct {
	index  core.Index
	name   string
	before []byte
}

// heartbeat is a HEARTBEAT that waits for another assignment.
type heartbeat struct {
	timer  port.Timer
	group  *coordinated
	member *Member
	// of the membership that asked: a static member's place may have gone to another process
	epoch   int64
	request mail.Request
	applied int64
}

// over says whether the membership that asked has ended.
func (b *heartbeat) over() bool {
	return b.member.Epoch != b.epoch || b.group.Member(b.member.ID) != b.member
}

const (
	groupFrameVersion = 1
	groupEntryRecord  = 1
	groupEntryGone    = 2

	// groupFrameBytesMax bounds a frame of several records; a record alone may be larger.
	groupFrameBytesMax = core.GatherFrameBytesMax / 2

	// epochsPerEra is far more than a group uses in one era of its partition's leader epochs.
	epochsPerEra = 1 << 40

	// groupRepliesMax bounds the answers that wait for the disk.
	groupRepliesMax = 16_384
)

// A frame with the largest record fits a group of the smallest journal, or it would never be
// stored.
const _ = uint(datafolder.JournalFileBytesMin/2 - 4*core.DiskAlignment - core.GroupRecordBytesMax)

func (m *Shard) NewCoordinator(p *port.Partition) *Coordinator {
	return &Coordinator{partition: p, groups: m, ByName: make(map[string]*coordinated)}
}

func (c *Coordinator) shard() *Shard { return c.groups }

func (c *Coordinator) stampMillis() int64 { return c.shard().StampMillis() }

// add makes a group known to the coordinator, in place of one of the same name.
func (c *Coordinator) add(g *Group) *coordinated {
	e := &coordinated{Group: g, coordinator: c}
	if old := c.ByName[g.Name]; old != nil {
		c.weight -= old.weight
		c.Tally.take(&old.tally)
	} else {
		i, _ := slices.BinarySearch(c.sorted, g.Name)
		c.sorted = slices.Insert(c.sorted, i, g.Name)
	}
	c.ByName[g.Name] = e
	c.weigh(e)
	c.count(e)
	return e
}

// remove forgets a group.
func (c *Coordinator) remove(e *coordinated) {
	if c.ByName[e.Name] != e {
		return
	}
	delete(c.ByName, e.Name)
	c.ByName = core.ShrinkMap(c.ByName, &c.peak)
	c.weight -= e.weight
	c.Tally.take(&e.tally)
	i, _ := slices.BinarySearch(c.sorted, e.Name)
	c.sorted = core.ShrinkSlice(slices.Delete(c.sorted, i, i+1))
}

// groupEntryWeight is what an entry of a frame or a snapshot takes beside its group's name
// and record.
const groupEntryWeight = 1 + 2 + 5

// weigh counts what a group may take in a state file.
func (c *Coordinator) weigh(e *coordinated) {
	weight := e.Weight() + len(e.Name) + groupEntryWeight
	c.weight += weight - e.weight
	e.weight = weight
}

// tally is what a snapshot shows of groups together. It is kept up to date, because
// there may be a hundred thousand.
type tally struct{ Members, Moving, LeftOut int }

func (t *tally) give(o *tally) {
	t.Members += o.Members
	t.Moving += o.Moving
	t.LeftOut += o.LeftOut
}

func (t *tally) take(o *tally) {
	t.give(&tally{-o.Members, -o.Moving, -o.LeftOut})
}

// count brings the tally up to date with a group.
func (c *Coordinator) count(e *coordinated) {
	c.Tally.take(&e.tally)
	e.tally = tally{Members: len(e.Members), LeftOut: e.LeftOut}
	if e.movingSince != 0 {
		e.tally.Moving = 1
	}
	c.Tally.give(&e.tally)
}

// Check compares what is kept up to date with what it is made of.
func (c *Coordinator) Check() error {
	var tally tally
	weight := 0
	for _, e := range c.ByName {
		weight += e.weight
		tally.Members += len(e.Members)
		tally.LeftOut += e.LeftOut
		if e.movingSince != 0 {
			tally.Moving++
		}
	}
	if tally != c.Tally || weight != c.weight || len(c.sorted) != len(c.ByName) {
		return fmt.Errorf("the coordinator's counters (%+v, weight %d, %d names) differ from the actual values (%+v, weight %d, %d names)",
			c.Tally, c.weight, len(c.sorted), tally, weight, len(c.ByName))
	}
	return nil
}

// allow tells a group how far it may grow.
func (c *Coordinator) allow(e *coordinated) {
	left := core.GroupsBytesMax - (c.weight - e.weight) - len(e.Name) - groupEntryWeight
	e.WeightMax = min(left, core.GroupRecordBytesMax)
}

// looksPerSecond bounds how many topics one coordinator holds against the patterns of its
// groups, so that many patterns and many new topics cost a part of a core, and the groups
// find the topics a little later.
const looksPerSecond = 200_000

// mayLook says whether another group may look for topics. A look is never cut short: what
// it takes beyond is paid back before the next one.
func (c *Coordinator) mayLook() bool {
	now := c.shard().Now
	elapsed := min(now-c.looksAt, int64(time.Second))
	if more := elapsed * looksPerSecond / int64(time.Second); more > 0 {
		c.looks, c.looksAt = min(c.looks+int(more), looksPerSecond), now
	}
	return c.looks > 0
}

// list puts the coordinator among those that have something for this turn's frames.
func (c *Coordinator) list() {
	if !c.listed {
		c.listed = true
		m := c.shard()
		m.groupsDirty = append(m.groupsDirty, c)
	}
}

// reply answers once the group's record is durable; e may be nil.
func (c *Coordinator) reply(r *mail.Request, e *coordinated, body any, err *proto.Error) {
	if e != nil && (e.Dirty || c.inFlight(e)) {
		c.fresh = append(c.fresh, &groupReply{request: *r, group: e, body: body, err: err})
		c.list()
		return
	}
	c.answer(&groupReply{request: *r, body: body, err: err})
}

// inFlight says whether a record of the group is on its way to the disk.
func (c *Coordinator) inFlight(e *coordinated) bool {
	return e.stored > c.partition.Replica.CommittedIndex(core.DurabilitySync)
}

func (c *Coordinator) answer(a *groupReply) {
	if a.err != nil {
		c.shard().Refuse(&a.request, a.err)
	} else if call, ok := a.body.(*offsetsCall); ok {
		call.proceed()
	} else {
		c.shard().Reply(&a.request, a.body)
	}
}

func unknownGroup(name string) *proto.Error {
	return proto.CodeUnknownGroup.Errorf("group %s does not exist", core.Quote(name))
}

// existing finds a group that is not being deleted.
func (c *Coordinator) existing(name string) (*coordinated, *proto.Error) {
	e := c.ByName[name]
	switch {
	case e == nil:
		return nil, unknownGroup(name)
	case e.deletion != nil:
		return nil, errGroupBeingDeleted
	}
	return e, nil
}

func notEmpty(e *coordinated) *proto.Error {
	return proto.CodeGroupNotEmpty.Errorf("group %s still has consumers (%d, including %s): stop them first",
		core.Quote(e.Name), len(e.Members), core.Quote(e.Members[0].ID))
}
