package shard

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// change is one metadata command from its append until every shard has applied it
// and the view that shows it is published.
type change struct {
	admin    *admin
	timer    port.Timer
	request  mail.Request // of the client; kind 0 when the broker asked itself
	group    *changeGroup // when the request needs several changes
	command  cluster.Command
	then     []cluster.Command // of a cluster: proposed one by one after it, before the answer
	guard    *cluster.Guard    // of command; nil if it has none
	response any
	deadline int64
	answered bool

	next    core.Offset       // in the metadata log, after the command
	at      core.Index        // in the log of the metadata group; 0 where there is none
	state   *cluster.Metadata // after it, in a cluster
	refused *proto.Error
	asker   *change // of this node, which has proposed it; nil: another one has, or it is not known
	over    bool
	outcome cluster.Change
	unsent  []orderRun // what shards are still to be told
	pending int        // orders that are not applied yet
}

// orderRun is an order for each of the topic's partitions [next, end); of
// MessageAssignPartition, for those of outcome.Partitions.
type orderRun struct {
	kind      mail.MessageKind
	topic     *core.Topic
	next, end int
}

// order is what a change has another shard do with one partition.
type order struct {
	port.Question
	change *change
}

var orders = port.NewPool[order]()

// Answered says that it was applied.
func (o *order) Answered(*mail.Message) {
	c := o.change
	c.pending--
	*o = order{}
	orders.Put(&c.admin.machine.Shard, o)
}

func newChange(a *admin, r *mail.Request, command cluster.Command, response any,
	timeoutMillis uint32) *change {
	wait := time.Duration(timeoutMillis) * time.Millisecond
	if wait == 0 {
		wait = a.machine.Options.RequestTimeout
	}
	return &change{admin: a, request: *r, command: command, response: response,
		deadline: a.machine.Now + int64(wait)}
}

// apply changes the state, which is durable in the log, and lists what shards are to do.
func (c *change) apply() {
	a := c.admin
	outcome := c.outcome
	if a.member == nil {
		var err *proto.Error
		outcome, err = a.metadata.Apply(c.command)
		c.outcome = outcome
		if err != nil {
			c.fail(err)
			return
		}
	}
	if topic := outcome.Topic; topic != nil {
		before, now := outcome.PartitionsBefore, len(topic.Partitions)
		switch {
		case outcome.Deleted:
			c.unsent = append(c.unsent, orderRun{mail.MessageDeletePartition, topic, 0, now})
			if with := outcome.ScheduleTopic; with != nil {
				c.unsent = append(c.unsent, orderRun{mail.MessageDeletePartition, with, 0, 1})
			}
		case a.member != nil:
			for i := range topic.Partitions {
				c.outcome.Partitions = append(c.outcome.Partitions, topic.Partitions[i].ID)
			}
		case outcome.Configured:
			c.unsent = append(c.unsent, orderRun{mail.MessageConfigurePartition, topic, 0, before})
			fallthrough
		default:
			c.unsent = append(c.unsent, orderRun{mail.MessageCreatePartition, topic, before, now})
		}
	}
	if a.member != nil && a.machine.registeredIn(c.state) {
		c.unsent = append(c.unsent,
			orderRun{mail.MessageAssignPartition, nil, 0, len(c.outcome.Partitions)})
	}
	a.applied = c
	if r, ok := c.command.(*cluster.ProducerReserve); ok && a.reservedHere(r, c.state) {
		a.ids.reserved(a.machine, outcome)
	}
}

// proceed tells the shards while there is room, and ends the change when all have
// applied it. It returns false while there is something left to do.
func (c *change) proceed() bool {
	a := c.admin
	for budget := ordersPerTurnMax; len(c.unsent) > 0; {
		run := &c.unsent[0]
		if run.next == run.end {
			c.unsent = c.unsent[1:]
			continue
		}
		if budget == 0 || !a.machine.MayAsk() {
			return false
		}
		c.tell(run.kind, run.topic, run.next)
		budget--
		run.next++
	}
	if c.pending > 0 || !a.level.reached(a.metadata.FeatureLevel()) {
		return false
	}
	a.applied = nil
	if a.member == nil {
		a.publish()
		c.succeed()
		return true
	}
	a.show(c.state.View())
	c.over = true
	if c.asker != nil {
		a.member.spread(c.asker, c.outcome.Epoch)
	}
	return true
}

// succeed answers who has asked.
func (c *change) succeed() {
	a := c.admin
	if len(c.then) > 0 {
		c.command, c.then, c.guard = c.then[0], c.then[1:], nil
		a.member.again = append(a.member.again, c)
		return
	}
	a.machine.Wheel.Disarm(&c.timer)
	switch {
	case c.group != nil:
		c.groupDone(nil)
	case !c.answered:
		c.answered = true
		a.machine.Reply(&c.request, c.response)
	}
}

// tell has the shard of one partition apply the change.
func (c *change) tell(kind mail.MessageKind, topic *core.Topic, number int) {
	m := c.admin.machine
	at := Place{Topic: topic, Number: core.PartitionNumber(number)}
	if kind == mail.MessageAssignPartition {
		at = placeOf(c.state, c.outcome.Partitions[number])
	}
	id := at.Topic.Partitions[at.Number].ID
	message := mail.Message{Kind: kind, To: m.LocalAddress(id), Epoch: c.outcome.Epoch,
		Partition: id, Topic: at.Topic, Number: at.Number, Base: at.Base, Target: at.Target}
	if message.To == m.Address() {
		m.applyOrder(&message)
		return
	}
	o := orders.Take(&m.Shard)
	o.change = c
	c.pending++
	m.Ask(&o.Question, o, &message)
}

// fail answers a command that was refused or lost.
func (c *change) fail(err *proto.Error) {
	a := c.admin
	a.machine.Wheel.Disarm(&c.timer)
	switch {
	case c.group != nil:
		c.groupDone(err)
	case !c.answered:
		c.answered = true
		a.machine.Refuse(&c.request, err)
	}
	if _, ok := c.command.(*cluster.ProducerReserve); ok {
		a.ids.refuse(a.machine, err)
	}
	if _, ok := c.command.(*cluster.NodeRegister); ok {
		a.machine.fatal = err
	}
	if _, ok := c.command.(*cluster.NodeStart); ok && !a.member.registered() {
		a.machine.fatal = err
	}
}

// groupDone counts the change off its request. A name that somebody else has
// taken meanwhile is there, which is all that was asked for.
func (c *change) groupDone(err *proto.Error) {
	if err != nil && err.Code != proto.CodeTopicExists {
		c.group.err = err
	}
	if c.group.left--; c.group.left == 0 {
		c.group.answer()
	}
}

// Expire answers a client that will not wait longer; the change goes on.
func (c *change) Expire() {
	if !c.answered {
		c.answered = true
		c.admin.machine.Refuse(&c.request, port.ErrTimedOutRequest)
	}
}

// changeGroup is a request that needs several changes.
type changeGroup struct {
	port.RequestTimeout
	left int
	err  *proto.Error
}

func (g *changeGroup) answer() {
	switch {
	case !g.Stop():
	case g.err != nil:
		g.Shard.Refuse(&g.Request, g.err)
	default:
		g.Shard.Reply(&g.Request, nil)
	}
}

// submit appends a command to the log. It is applied when it is durable and all
// before it are done.
func (a *admin) submit(c *change) *proto.Error {
	if a.queued.Len() >= changesMax {
		return errOverloadedAdmin
	}
	c.guard = a.metadata.GuardOf(c.request.Body)
	if err := cmp.Or(a.metadata.Late(c.guard), a.metadata.Fits(c.command)); err != nil {
		return err
	}
	if a.member == nil {
		next, err := a.append(cluster.AppendCommand(nil, c.command), makesRoom(c.command))
		if err != nil {
			return err
		}
		c.next = next
	}
	if c.answered = c.request.Kind != mail.RequestAdmin; !c.answered {
		a.machine.Wheel.Arm(&c.timer, c, c.deadline)
	}
	if a.member != nil {
		a.member.propose(c)
		return nil
	}
	a.queued.Push(c)
	return nil
}

// makesRoom says that a command is taken while the disk is full: deleting a topic and lowering its
// retention are the ways out, and revoking a right or pausing a group must work at any time.
func makesRoom(command cluster.Command) bool {
	switch command.(type) {
	case *cluster.AccessAlter, *cluster.TopicDelete, *cluster.TopicAlter, *cluster.QueueAlter:
		return true
	}
	return false
}

// committed says that a change will not be undone.
func (a *admin) committed(c *change) bool {
	if a.member != nil {
		return c.at <= a.member.marked
	}
	return c.next <= a.replica.CommittedOffset(core.DurabilitySync)
}
