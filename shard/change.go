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
	request  mail.Request // kind 0 if the broker itself made the request
	group    *changeGroup // when the request needs several changes
	command  cluster.Command
	then     []cluster.Command // cluster only: proposed in order after command, before the response
	guard    *cluster.Guard    // of command; nil if it has none
	response any
	deadline int64
	answered bool

	next    core.Offset       // metadata log offset after the command
	at      core.Index        // index in the metadata group's log; 0 if there is none
	state   *cluster.Metadata // cluster only: the state after the change
	refused *proto.Error
	asker   *change // the local proposal; nil if proposed elsewhere or unknown
	over    bool
	outcome cluster.Change
	unsent  []orderRun // orders not yet sent to the shards
	pending int        // orders that are not applied yet
}

// orderRun stands for one order per partition in [next, end). The range indexes the topic's
// partitions, or outcome.Partitions for MessageAssignPartition.
type orderRun struct {
	kind      mail.MessageKind
	topic     *core.Topic
	next, end int
}

// order asks another shard to apply a change to one partition.
type order struct {
	port.Question
	change *change
}

var orders = port.NewPool[order]()

// Answered records that the shard has applied the order.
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

// apply applies the durable command to the state and lists the orders for the shards.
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

// proceed sends orders while there is room, and finishes the change once all shards have applied
// it. It returns false while work remains.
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

// succeed queues the next follow-up command, or responds to the requester if there is none.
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

// tell orders the shard that owns a partition to apply the change.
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

// fail responds to a command that was rejected or lost.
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

// groupDone records that one of a request's changes has finished. A topic that another request
// created in the meantime counts as a success.
func (c *change) groupDone(err *proto.Error) {
	if err != nil && err.Code != proto.CodeTopicExists {
		c.group.err = err
	}
	if c.group.left--; c.group.left == 0 {
		c.group.answer()
	}
}

// Expire times out the client's request. The change itself continues.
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

// submit appends a command to the log. It is applied once it is durable and all earlier commands
// have finished.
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

// makesRoom reports whether a command is accepted while the disk is full. Deleting a topic or
// lowering its retention frees space, and revoking a permission or pausing a group must always
// work.
func makesRoom(command cluster.Command) bool {
	switch command.(type) {
	case *cluster.AccessAlter, *cluster.TopicDelete, *cluster.TopicAlter, *cluster.QueueAlter:
		return true
	}
	return false
}

// committed reports whether a change can no longer be undone.
func (a *admin) committed(c *change) bool {
	if a.member != nil {
		return c.at <= a.member.marked
	}
	return c.next <= a.replica.CommittedOffset(core.DurabilitySync)
}
