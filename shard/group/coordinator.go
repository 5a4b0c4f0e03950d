package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Coordinator is the port.Part that manages the groups of one partition of core.GroupsTopic.
// A frame has the full record, or a tombstone, of each group that changed in a turn.
//
//	payload  version u8 (1) | entries to the end
//	entry    kind u8 (1 record, 2 tombstone, 3 index, 4 surveyed) | name: length uvarint, bytes | body: length uvarint, bytes
//
// A command takes effect in memory immediately, but its response waits until the record is durable.
// Anything a member is told therefore survives the coordinator.
//
// Invariants: ByName holds exactly the groups at the end of the log and the dirty ones; replies
// wait in log order; epochFloor is at least the last epoch of every deleted group.
type Coordinator struct {
	partition  *port.Partition
	groups     *Shard
	ByName     map[string]*groupState
	peak       int      // peak size of ByName
	sorted     []string // the names of ByName, ascending
	size       int      // total size of ByName
	Tally      tally
	epochFloor int64

	surveyedEra int64   // of the last survey whose end is logged
	survey      *survey // nil unless one is running

	indexes, indexBytes int            // the number of offset indexes, and their size in a state file
	dirtyIndexes        []*offsetIndex // those with unlogged operations

	extraMemory    int // the total of ByName
	delayedReplies int // in the pacers of ByName

	// groups whose record must be stored, in the order in which they changed
	dirty          []*groupState
	flushScheduled bool          // in Shard.groupsDirty
	newReplies     []*groupReply // from this turn; their record is not in a frame yet
	sweep          port.Timer    // expires empty groups
	deleting       int           // groups whose offsets are being dropped
	expired        []string      // expired groups that are not logged yet
	swept          string        // the last name that the sweep checked; empty at the start
	pending        pendingIDs

	hasQuota  bool   // the command that is being handled has a quota on groups
	unchecked string // the group that this command would create

	scanBudget   int   // remaining budget of topics to check against patterns
	scanBudgetAt int64 // monotonic time when scanBudget was last refilled
}

// groupState is a group with its coordinator-side state.
type groupState struct {
	*Group
	coordinator *Coordinator
	timer       port.Timer
	record      []byte     // as last appended; nil: it is not in the log
	size        int        // in coordinator.size
	extra       int        // in coordinator.extraMemory
	tally       tally      // in coordinator.tally
	stored      core.Index // index of the last frame about this group
	recordIndex core.Index // index of the frame that has record
	dirty       bool       // in coordinator.dirty
	heartbeats  map[*Member]*heartbeat
	notified    int64 // LastEpoch when heartbeats was last checked for new assignments
	deletion    *deletion
	joinPause   joinPause
	pacer       *pacer // nil until a record is large or delayed
	report      limitReport
	// neededAt is when a queue group's state, or a deferred commit, last kept the group from expiring.
	// It is in milliseconds of the steady clock.
	neededAt         int64
	rebalancingSince int64 // monotonic start of the current rebalance; 0 if stable
	// epochs reserved for Kafka commits: the highest one, and how many are left
	reserved  struct{ last, left int64 }
	changedBy map[mail.Address]uint64 // each shard's last request that changed the settings

	index        *offsetIndex // nil until the group needs one
	hasNoOffsets bool         // the group is new, so its index can start out complete
	fenceEpoch   int64        // of the latest fence or claim; an earlier commit must not be deferred any more
}

// groupReply is a response that waits until the state it reports is durable.
type groupReply struct {
	request mail.Request
	group   *groupState
	body    any // or another shard's port.Caller, or a continuation
	err     *proto.Error
}

// continuation is the next step of a request that has waited for the disk. It sends its own response.
type continuation func()

// Committed sends the response.
func (a *groupReply) Committed() {
	c := a.group.coordinator
	if fence, ok := a.body.(*proto.FenceGroupResponse); ok {
		a.group.joinPause.restart(fence.Epoch, c.shard().Now)
	}
	c.respond(a)
}

// Failed responds with an error, because the group's state could not be stored.
func (a *groupReply) Failed(err *proto.Error) {
	if _, isRPC := a.body.(port.Caller); !isRPC { // an RPC is sent again
		a.group.coordinator.shard().Reject(&a.request, err)
	}
}

// heartbeat is a HEARTBEAT that is waiting for a new assignment.
type heartbeat struct {
	timer  port.Timer
	group  *groupState
	member *Member
	// epoch is the sender's member epoch. It differs from the member's current epoch if another
	// process has since replaced the static member.
	epoch   int64
	request mail.Request
	applied int64
}

// membershipEnded reports whether the sender's membership has ended.
func (b *heartbeat) membershipEnded() bool {
	return b.member.Epoch != b.epoch || b.group.Member(b.member.ID) != b.member
}

const (
	groupFrameVersion   = 1
	groupEntryRecord    = 1
	groupEntryTombstone = 2
	groupEntryIndex     = 3 // it needs core.LevelRecovery
	groupEntrySurveyed  = 4 // it has no name, and its body is the era as an i64; it needs core.LevelIntegrity

	// groupFrameBytesMax bounds a frame of several records; a record alone may be larger.
	groupFrameBytesMax = core.GatherFrameBytesMax / 2

	// epochsPerEra is how far epochs jump after the log may have lost entries (see
	// port.EraCounter). It is far more than a group ever uses.
	epochsPerEra = 1 << 40

	// groupRepliesMax limits the responses waiting for the disk.
	groupRepliesMax = 16_384
)

// This is a compile-time check. A log entry with the largest group record must fit in one write to
// the smallest allowed journal, or the record could never be stored.
const _ = uint(datadir.JournalFileBytesMin/2 - 4*core.DiskAlignment - core.GroupRecordBytesMax)

func (m *Shard) NewCoordinator(p *port.Partition) *Coordinator {
	return &Coordinator{partition: p, groups: m, ByName: make(map[string]*groupState)}
}

func (c *Coordinator) shard() *Shard { return c.groups }

func (c *Coordinator) stampMillis() int64 { return c.shard().StampMillis() }

// add adds a group to the coordinator, replacing any with the same name.
func (c *Coordinator) add(g *Group) *groupState {
	e := &groupState{Group: g, coordinator: c}
	if old := c.ByName[g.Name]; old != nil {
		c.size, c.extraMemory = c.size-old.size, c.extraMemory-old.extra
		c.Tally.subtract(&old.tally)
		if e.index = old.index; e.index != nil {
			e.index.group = e
		}
	} else {
		i, _ := slices.BinarySearch(c.sorted, g.Name)
		c.sorted = slices.Insert(c.sorted, i, g.Name)
	}
	c.ByName[g.Name] = e
	c.updateSize(e)
	c.count(e)
	return e
}

// remove forgets a group.
func (c *Coordinator) remove(e *groupState) {
	if c.ByName[e.Name] != e {
		return
	}
	e.dropIndex()
	delete(c.ByName, e.Name)
	c.ByName = core.ShrinkMap(c.ByName, &c.peak)
	c.size, c.extraMemory = c.size-e.size, c.extraMemory-e.extra
	c.Tally.subtract(&e.tally)
	i, _ := slices.BinarySearch(c.sorted, e.Name)
	c.sorted = core.ShrinkSlice(slices.Delete(c.sorted, i, i+1))
}

// groupEntryOverhead is the overhead of a frame or snapshot entry, excluding the name and record.
const groupEntryOverhead = 1 + 2 + 5

// updateSize updates a group's maximum size in a state file.
func (c *Coordinator) updateSize(e *groupState) {
	size := e.Size() + len(e.Name) + groupEntryOverhead
	c.size += size - e.size
	e.size = size
	extra := e.extraMemory()
	c.extraMemory += extra - e.extra
	e.extra = extra
}

// tally holds totals over groups for metrics. It is updated incrementally, because there may be a
// hundred thousand groups.
type tally struct{ Members, Rebalancing, LeftOut int }

func (t *tally) add(o *tally) {
	t.Members += o.Members
	t.Rebalancing += o.Rebalancing
	t.LeftOut += o.LeftOut
}

func (t *tally) subtract(o *tally) {
	t.add(&tally{-o.Members, -o.Rebalancing, -o.LeftOut})
}

// count brings the tally up to date with a group.
func (c *Coordinator) count(e *groupState) {
	c.Tally.subtract(&e.tally)
	e.tally = tally{Members: len(e.Members), LeftOut: e.LeftOut}
	if e.rebalancingSince != 0 {
		e.tally.Rebalancing = 1
	}
	c.Tally.add(&e.tally)
}

// Check verifies the incrementally updated counters by recomputing them.
func (c *Coordinator) Check() error {
	var tally tally
	size := 0
	for _, e := range c.ByName {
		if err := e.check(); err != nil {
			return err
		}
		size += e.size
		tally.Members += len(e.Members)
		tally.LeftOut += e.LeftOut
		if e.rebalancingSince != 0 {
			tally.Rebalancing++
		}
	}
	if tally != c.Tally || size != c.size || len(c.sorted) != len(c.ByName) {
		return fmt.Errorf("the coordinator's group totals are wrong: it has %+v (%d bytes, %d groups), but a recount gives %+v (%d bytes, %d groups)",
			c.Tally, c.size, len(c.sorted), tally, size, len(c.ByName))
	}
	return nil
}

// recordRoom returns the limit that a frame and the state file put on a group's record.
func (c *Coordinator) recordRoom(e *groupState) int {
	return min(e.size+core.GroupsBytesMax-c.size-len(e.Name)-groupEntryOverhead, core.GroupRecordBytesMax)
}

// configure sets a group's size limits, and the rules for its record and patterns.
func (c *Coordinator) configure(e *groupState) {
	if e.SizeMax, e.sizeLimit = c.recordRoom(e), core.GroupLimitSize; e.SizeMax < core.GroupRecordBytesMax {
		e.sizeLimit = core.GroupLimitCoordinator
	}
	growth := c.growthMax()
	if room := e.size + growth - len(e.Name) - groupEntryOverhead; room < e.SizeMax {
		e.SizeMax, e.sizeLimit = room, core.GroupLimitMemory
	}
	if e.classic != nil {
		e.classic.memoryMax = e.fullSize() + growth
	}
	e.deadLetters.configured = c.shard().Options.PatternsMatchDead
}

// topicScansPerSecond limits how many topics a coordinator checks against patterns. Many patterns
// and new topics then cost only a fraction of a core, and groups discover topics slightly later.
const topicScansPerSecond = 200_000

// canScanTopics reports whether the rate limit allows another group to scan for topics. A scan is
// never cut short. If it overdraws the budget, the next scan waits until the budget is positive.
func (c *Coordinator) canScanTopics() bool {
	now := c.shard().Now
	elapsed := min(now-c.scanBudgetAt, int64(time.Second))
	if more := elapsed * topicScansPerSecond / int64(time.Second); more > 0 {
		c.scanBudget, c.scanBudgetAt = min(c.scanBudget+int(more), topicScansPerSecond), now
	}
	return c.scanBudget > 0
}

// scheduleFlush schedules the coordinator for this turn's flush.
func (c *Coordinator) scheduleFlush() {
	if !c.flushScheduled {
		c.flushScheduled = true
		m := c.shard()
		m.groupsDirty = append(m.groupsDirty, c)
	}
}

// reply responds once the group's record is durable. e may be nil.
func (c *Coordinator) reply(r *mail.Request, e *groupState, body any, err *proto.Error) {
	if e != nil && e.pacer.delaying() {
		e.pacer.replies = append(e.pacer.replies, &groupReply{request: *r, group: e, body: body, err: err})
		c.delayedReplies++
		return
	}
	if e != nil && (e.Dirty || c.inFlight(e)) {
		c.newReplies = append(c.newReplies, &groupReply{request: *r, group: e, body: body, err: err})
		c.scheduleFlush()
		return
	}
	c.respond(&groupReply{request: *r, body: body, err: err})
}

// onceStored stores the group if it has changed, and continues a request once the group's record is durable.
func (c *Coordinator) onceStored(r *mail.Request, e *groupState, next continuation) {
	if e.Dirty {
		c.Changed(e)
	}
	c.reply(r, e, next, nil)
}

// inFlight reports whether the group has an appended record, or a change to its index, that is not yet durable.
func (c *Coordinator) inFlight(e *groupState) bool {
	return e.stored > c.partition.Replica.CommittedIndex(core.DurabilitySync) || e.index != nil && len(e.index.unlogged) > 0
}

// overloaded reports whether too many responses are waiting for the disk.
func (c *Coordinator) overloaded() bool {
	return c.partition.Commits.Len()+len(c.newReplies)+c.delayedReplies >= groupRepliesMax
}

func (c *Coordinator) respond(a *groupReply) {
	if a.err != nil {
		c.shard().Reject(&a.request, a.err)
	} else if next, ok := a.body.(continuation); ok {
		next()
	} else if rpc, ok := a.body.(port.Caller); ok {
		c.shard().RespondToRPC(rpc.From, rpc.RequestID, mail.Message{})
	} else {
		c.shard().Reply(&a.request, a.body)
	}
}

func unknownGroup(name string) *proto.Error {
	return proto.CodeUnknownGroup.Errorf("group %s does not exist", core.Quote(name))
}

// existing finds a group that is not being deleted.
func (c *Coordinator) existing(name string) (*groupState, *proto.Error) {
	e := c.ByName[name]
	switch {
	case e == nil:
		return nil, unknownGroup(name)
	case e.deletion != nil:
		return nil, errGroupBeingDeleted
	}
	return e, nil
}

func notEmpty(e *groupState) *proto.Error {
	return proto.CodeGroupNotEmpty.Errorf("group %s still has consumers (%d in total, including %s): stop them first",
		core.Quote(e.Name), len(e.Members), core.Quote(e.Members[0].ID))
}
