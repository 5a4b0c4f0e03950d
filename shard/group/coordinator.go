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

// Coordinator is the port.Part that manages the groups of one partition of core.GroupsTopic.
// A frame has the full record, or a tombstone, of each group that changed in a turn.
//
//	payload  version u8 (1) | entries to the end
//	entry    kind u8 (1 record, 2 gone) | name: length uvarint, bytes | body: length uvarint, bytes
//
// A command takes effect in memory immediately, but its response waits until the record is durable.
// Anything a member is told therefore survives the coordinator.
//
// Invariants: ByName holds exactly the groups at the end of the log and the dirty ones; replies
// wait in log order; floor is at least the last epoch of every deleted group.
type Coordinator struct {
	partition *port.Partition
	groups    *Shard
	ByName    map[string]*coordinated
	peak      int      // peak size of ByName
	sorted    []string // the names of ByName, ascending
	weight    int      // total weight of ByName
	Tally     tally
	floor     int64

	// groups whose record must be stored, in the order in which they changed
	dirty   []*coordinated
	listed  bool          // in Shard.groupsDirty
	fresh   []*groupReply // from this turn; their record is not in a frame yet
	sweep   port.Timer    // expires empty groups
	asking  int           // groups whose offsets are being dropped
	expired []string      // expired groups that are not logged yet
	swept   string        // the last name that the sweep checked; empty at the start
	pending pendingIDs

	limited   bool   // the command that is being handled has a quota on groups
	unchecked string // the group that this command would create

	looks   int   // remaining budget of topics to check against patterns
	looksAt int64 // monotonic time when looks was last refilled
}

// coordinated is a group with its coordinator-side state.
type coordinated struct {
	*Group
	coordinator *Coordinator
	timer       port.Timer
	record      []byte     // as last appended; nil: it is not in the log
	weight      int        // in coordinator.weight
	tally       tally      // in coordinator.tally
	stored      core.Index // index of the last frame about this group
	dirty       bool       // in coordinator.dirty
	beats       map[*Member]*heartbeat
	deletion    *deletion
	// neededAt is when a queue group was last kept from expiring, in steady milliseconds.
	neededAt    int64
	movingSince int64 // monotonic start of the current rebalance; 0 if stable
	// epochs reserved for Kafka commits: the highest one, and how many are left
	reserved  struct{ last, left int64 }
	changedBy map[mail.Address]uint64 // each shard's last request that changed the settings
}

// groupReply is a response that waits until the state it reports is durable.
type groupReply struct {
	request mail.Request
	group   *coordinated
	body    any // or an *offsetsCall, which then starts and sends its own response
	err     *proto.Error
}

// Committed sends the response.
func (a *groupReply) Committed() { a.group.coordinator.answer(a) }

// Failed responds with an error instead.
func (a *groupReply) Failed(err *proto.Error) { a.group.coordinator.shard().Refuse(&a.request, err) }

// heartbeat is a HEARTBEAT that is waiting for a new assignment.
type heartbeat struct {
	timer  port.Timer
	group  *coordinated
	member *Member
	// the sender's member epoch; another process may have replaced a static member since
	epoch   int64
	request mail.Request
	applied int64
}

// over reports whether the sender's membership has ended.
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

	// groupRepliesMax limits the responses waiting for the disk.
	groupRepliesMax = 16_384
)

// A frame with the largest record must fit in a journal group of the smallest journal, or it could
// never be stored.
const _ = uint(datafolder.JournalFileBytesMin/2 - 4*core.DiskAlignment - core.GroupRecordBytesMax)

func (m *Shard) NewCoordinator(p *port.Partition) *Coordinator {
	return &Coordinator{partition: p, groups: m, ByName: make(map[string]*coordinated)}
}

func (c *Coordinator) shard() *Shard { return c.groups }

func (c *Coordinator) stampMillis() int64 { return c.shard().StampMillis() }

// add adds a group to the coordinator, replacing any with the same name.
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

// groupEntryWeight is the overhead of a frame or snapshot entry, excluding the name and record.
const groupEntryWeight = 1 + 2 + 5

// weigh updates a group's maximum size in a state file.
func (c *Coordinator) weigh(e *coordinated) {
	weight := e.Weight() + len(e.Name) + groupEntryWeight
	c.weight += weight - e.weight
	e.weight = weight
}

// tally holds totals over groups for metrics. It is updated incrementally, because there may be a
// hundred thousand groups.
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

// Check verifies the incrementally updated counters by recomputing them.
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

// allow sets a group's size limit.
func (c *Coordinator) allow(e *coordinated) {
	left := core.GroupsBytesMax - (c.weight - e.weight) - len(e.Name) - groupEntryWeight
	e.WeightMax = min(left, core.GroupRecordBytesMax)
}

// looksPerSecond limits how many topics a coordinator checks against patterns. Many patterns and
// new topics then cost only a fraction of a core, and groups discover topics slightly later.
const looksPerSecond = 200_000

// mayLook reports whether another group may scan for topics. A scan is never cut short, and any
// excess is repaid before the next one.
func (c *Coordinator) mayLook() bool {
	now := c.shard().Now
	elapsed := min(now-c.looksAt, int64(time.Second))
	if more := elapsed * looksPerSecond / int64(time.Second); more > 0 {
		c.looks, c.looksAt = min(c.looks+int(more), looksPerSecond), now
	}
	return c.looks > 0
}

// list schedules the coordinator for this turn's flush.
func (c *Coordinator) list() {
	if !c.listed {
		c.listed = true
		m := c.shard()
		m.groupsDirty = append(m.groupsDirty, c)
	}
}

// reply responds once the group's record is durable. e may be nil.
func (c *Coordinator) reply(r *mail.Request, e *coordinated, body any, err *proto.Error) {
	if e != nil && (e.Dirty || c.inFlight(e)) {
		c.fresh = append(c.fresh, &groupReply{request: *r, group: e, body: body, err: err})
		c.list()
		return
	}
	c.answer(&groupReply{request: *r, body: body, err: err})
}

// inFlight reports whether the group has a record that is appended but not yet durable.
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
