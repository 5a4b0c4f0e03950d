package group

import (
	"slices"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// A group is deleted in three steps: every shard reports the group's committed offsets, every shard
// durably deletes them, and then the coordinator deletes the group. An expired group is kept if the
// first step finds a recent commit, or that a partition still needs its progress. A
// deletion is rejected if the first step finds an open transaction, and waits for one in the second. A
// crash in between leaves a group without offsets, which is deleted again.
//
// The first step changes nothing, and it can't finish while one of the group's partitions is offline.
// A request is rejected at once if such a partition is known. Otherwise the step times out while a node is
// down, and a client that uses the group cancels it.
//
// A late request cannot harm a new group with the same name, because it deletes nothing owned at an
// epoch above the old group's.

// deletionsMax bounds the groups of one coordinator whose offsets are being deleted at a time.
const deletionsMax = 64

// findOffsetsTimeout limits the first step while a node is down. A Kafka client's later requests wait for the
// deletion, and the deletion counts toward deletionsMax.
const findOffsetsTimeout = int64(5 * time.Second)

// deletion is a group deletion in progress.
type deletion struct {
	coordinator *Coordinator
	group       *groupState
	name        string
	request     *mail.Request // the DELETE_GROUP; nil if the group expired
	// An offset commit after this time (in milliseconds of the steady clock) cancels the deletion,
	// unless there is a request.
	before int64

	message     mail.Message // the current step's request
	timer       port.Timer   // in a cluster, resends after leader changes
	rpcs        []port.RPC   // one for each shard
	outstanding int          // responses outstanding
	coverage    port.Coverage
	deadline    int64        // of the first step; monotonic
	deleting    bool         // the second step
	owner       int64        // the highest epoch that owns a partition
	latest      int64        // wall clock of the latest commit, milliseconds; 0 none
	needed      bool         // some partition needs the group's progress
	busy        *proto.Error // why the group can't be deleted now
}

var errOpenTransaction = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "the group was not deleted, because an open transaction has committed offsets or acked jobs for it: try again when it has ended"}

var errOffsetsUnavailable = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "the group was not deleted, because a partition that may have its offsets is unavailable: try again when the partition is back"}

var errDeletionCanceled = &proto.Error{Code: proto.CodePartitionUnavailable,
	Text: "the group was not deleted, because a client has started to use it: stop its clients and try again"}

func (c *Coordinator) delete(r *mail.Request, b *proto.DeleteGroupRequest, readable mail.TopicAccess) *proto.Error {
	e, err := c.existing(b.Group)
	if err != nil {
		return err
	}
	if len(e.Members) > 0 {
		return notEmpty(e)
	}
	if err := c.checkPartitionsOnline(e, readable); err != nil {
		return err
	}
	if c.deleting >= deletionsMax || !c.shard().CanSendRPC() {
		return errOverloadedGroups
	}
	request := *r
	c.beginDeletion(e, &deletion{request: &request})
	return nil
}

// checkPartitionsOnline returns an error if a partition that may have a group's offsets is offline. The error
// names the partition, unless the client may not read its topic.
func (c *Coordinator) checkPartitionsOnline(e *groupState, readable mail.TopicAccess) (err *proto.Error) {
	m := c.shard()
	view := m.Ports.View()
	if m.Options.Cluster == nil || !m.anyNodeDown(view) {
		return nil
	}
	view.TopicsAfter("", func(t *core.Topic) bool {
		number := slices.IndexFunc(t.Partitions, func(p core.TopicPartition) bool { return m.offline(&p) })
		switch {
		case number < 0 || core.TopicReserved(t.Name) || !e.usedTopics.MayHave(t.Name):
		case readable != nil && !readable.ReadsTopic(t.Name):
			err = errOffsetsUnavailable
		default:
			err = proto.CodePartitionUnavailable.Errorf(
				"group %s was not deleted, because topic %s partition %d is offline and may have its offsets: try again when the partition is back",
				core.Quote(e.Name), core.Quote(t.Name), number)
		}
		return err == nil || err == errOffsetsUnavailable
	})
	return err
}

func (m *Shard) anyNodeDown(view core.View) bool {
	return slices.ContainsFunc(view.Brokers(), func(b core.Broker) bool { return m.Ports.Members.Unreachable(b.ID) })
}

// beginDeletion asks every shard for the group's committed offsets.
func (c *Coordinator) beginDeletion(e *groupState, d *deletion) {
	d.coordinator, d.group, d.name, d.owner = c, e, e.Name, e.LastEpoch
	e.deletion, d.deadline = d, c.shard().Now+findOffsetsTimeout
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
	message.Body = d.group.usedTopics.Body()
	d.message, d.coverage = message, port.Coverage{}
	shards := d.coordinator.groups.shardsToAsk(view, d.group.usedTopics)
	d.rpcs, d.outstanding = make([]port.RPC, len(shards)), len(shards)
	for i, to := range shards {
		message.To = to
		m.SendRPC(&d.rpcs[i], d, &message)
	}
}

// deletionCheckInterval is how often a deletion that waits for shards checks the metadata.
const deletionCheckInterval = int64(250 * time.Millisecond)

// Expire restarts the step if partition leaders may have changed since the requests were sent, or a
// node that it doesn't need has gone down. It cancels a first step that has timed out.
func (d *deletion) Expire() {
	m := d.coordinator.shard()
	if !d.deleting && m.Now >= d.deadline && m.anyNodeDown(m.Ports.View()) {
		d.cancel(errOffsetsUnavailable)
		return
	}
	if view := m.Ports.View(); view.Epoch() == d.message.Epoch &&
		len(d.coordinator.groups.shardsToAsk(view, d.group.usedTopics)) == len(d.rpcs) {
		m.Wheel.Arm(&d.timer, d, m.Now+deletionCheckInterval)
		return
	}
	d.cancelRPCs()
	d.broadcast(d.message)
}

// cancel ends a deletion in its first step, and leaves the group unchanged.
func (d *deletion) cancel(why *proto.Error) {
	d.cancelRPCs()
	d.group.deletion = nil
	d.coordinator.deleting--
	if d.request != nil {
		d.coordinator.shard().Reject(d.request, why)
	}
}

// cancelRPCs cancels the outstanding requests.
func (d *deletion) cancelRPCs() {
	d.coordinator.shard().Wheel.Disarm(&d.timer)
	for i := range d.rpcs {
		d.rpcs[i].Cancel()
	}
}

// OnResponse handles a shard's response, and starts the next step after the last one.
func (d *deletion) OnResponse(response *mail.Message) {
	c := d.coordinator
	e := c.ByName[d.name]
	if e == nil || e.deletion != d || c.partition.Retired {
		return
	}
	m := c.shard()
	if !d.deleting {
		d.owner, d.latest = max(d.owner, response.OwnerEpoch()), progress.Later(m.Shard, d.latest, response.Time)
		d.needed = d.needed || (e.Kind == Queue || m.Options.OffsetsFollowMessages) && response.Records > 0
		switch response.Code {
		case proto.CodeTransactionBusy:
			d.busy = errOpenTransaction
		case progress.ErrDeadLettering.Code:
			d.busy = progress.ErrDeadLettering
		}
	}
	d.coverage.Add(response)
	if d.outstanding--; d.outstanding > 0 {
		return
	}
	if m.Wheel.Disarm(&d.timer); !d.coverage.Complete() {
		d.broadcast(d.message)
		return
	}
	expiring := d.request == nil && !d.deleting
	kept := expiring && d.latest != 0 && m.SteadyOf(d.latest) > d.before
	needed := expiring && d.needed
	if !d.deleting && !kept && !needed && d.busy == nil {
		d.deleting = true
		request := mail.Message{Kind: mail.MessageDeleteOffsets, Group: d.name}
		request.SetOwnerEpoch(d.owner)
		d.broadcast(request)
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
	if d.busy != nil {
		if d.request != nil {
			m.Reject(d.request, d.busy)
		}
		return
	}
	c.epochFloor = max(c.epochFloor, e.LastEpoch)
	c.remove(e)
	c.survey.noteDeletion(e.Name)
	m.Wheel.Disarm(&e.timer)
	e.Dirty = true
	if !e.dirty {
		c.store(e)
	}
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
		c.ByName[name].reviewIndex()
		if e := c.ByName[name]; len(e.Members) == 0 && m.SteadyOf(e.EmptySince) < before &&
			e.deletion == nil && !e.dirty && (e.neededAt == 0 || e.neededAt < before) &&
			!strings.HasPrefix(name, proto.ReplayGroupPrefix) { // its dead letters would be replayed again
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
	m.Ports.Log.Info("deleted groups and their offsets, because they were idle for offsets.retention", "count",
		len(c.expired),
		"groups", c.expired[:min(len(c.expired), expiredNamesMax)], "offsets_retention",
		m.Options.OffsetsRetention.String())
	c.expired = nil
}

// FindGroup tells a shard whether the group of a claim exists. A group that is being deleted counts
// as existing only while the deletion can still be canceled. If joins are paused, the claim shows
// that the offset reset is still in progress.
func (c *Coordinator) FindGroup(r *mail.Message) {
	e, response := c.ByName[r.Group], mail.Message{}
	if e != nil {
		e.joinPause.extend(c.shard().Now)
	}
	if e == nil || e.deletion != nil && e.deletion.deleting {
		response.Code = proto.CodeUnknownGroup
	} else if e.useTopics(r.Topics()); e.Dirty { // an offset reset doesn't name its topics in advance
		c.Changed(e)
	}
	c.shard().RespondToRPC(r.From, r.RequestID, response)
}
