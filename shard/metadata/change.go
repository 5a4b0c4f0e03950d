package metadata

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// changesMax limits the changes in flight, the changes that wait to be admitted, and the confirmations that wait.
	changesMax = 64

	// commandsPerTurnMax limits the orders that are sent in one turn. A command asks a shard to apply
	// a change to one partition.
	commandsPerTurnMax = 256
)

// errOverloaded is allocated once and never modified.
var errOverloaded = port.Overloaded("too many metadata changes are in flight")

// change tracks one metadata command. It exists from the command's proposal until every shard has
// applied the command and a metadata view that includes it has been published.
type change struct {
	service   *Service
	timer     port.Timer
	request   mail.Request // kind 0 if the broker itself made the request
	group     *changeGroup // when the request needs several changes
	command   cluster.Command
	followUps []cluster.Command // cluster only: proposed in order after command, before the response
	guard     *cluster.Guard    // of command; nil if it has none
	response  any
	done      func(*proto.Error) // if not nil, gets the outcome of the broker's own change
	deadline  int64
	responded bool

	next      core.Offset       // metadata log offset after the command
	index     core.Index        // index in the metadata group's log; 0 if there is none
	state     *cluster.Metadata // cluster only: the state after the change
	rejection *proto.Error      // cluster only: why the state rejected the command
	proposal  *change           // the local proposal; nil if proposed elsewhere or unknown
	finished  bool              // cluster only: the shards have applied it and its view is published
	outcome   cluster.Change
	unsent    []commandRange // orders not yet sent to the shards
	pending   int            // orders that are not applied yet

	duplicates []func() // respond to other requests that wanted to create the same topic
}

// commandRange is a compact list of orders, one for each index in [next, end). The indexes refer to
// the topic's partitions or, for MessageAssignPartition, to outcome.Partitions.
type commandRange struct {
	kind      mail.MessageKind
	topic     *core.Topic
	next, end int
}

// partitionCommand asks another shard to apply a change to one partition.
type partitionCommand struct {
	port.RPC
	change *change
}

var commands = port.NewPool[partitionCommand]()

// OnResponse records that the shard has applied the order.
func (o *partitionCommand) OnResponse(*mail.Message) {
	c := o.change
	c.pending--
	*o = partitionCommand{}
	commands.Put(c.service.shard, o)
}

func newChange(s *Service, r *mail.Request, command cluster.Command, response any,
	timeoutMillis uint32) *change {
	wait := time.Duration(timeoutMillis) * time.Millisecond
	wait = cmp.Or(wait, s.shard.Options.RequestTimeout)
	return &change{service: s, request: *r, command: command, response: response,
		deadline: s.shard.Now + int64(wait)}
}

// apply makes a committed change the current one, unless the state rejects its command.
func (c *change) apply() {
	s := c.service
	if !s.decider.apply(c) {
		return
	}
	s.current = c
	if r, ok := c.command.(*cluster.ProducerReserve); ok && s.ownsReservation(r, c.state) {
		s.addProducerIDs(c.outcome)
	}
}

// sendDeletion lists the orders that delete a topic's partitions, its schedule topic and its archive.
func (c *change) sendDeletion(effect *cluster.Change) {
	for _, topic := range []*core.Topic{effect.Topic, effect.ScheduleTopic, effect.ArchiveTopic} {
		if topic != nil {
			c.unsent = append(c.unsent, commandRange{mail.MessageDeletePartition, topic, 0, len(topic.Partitions)})
		}
	}
}

// advance sends orders while there is room, and finishes the change once all shards have applied
// it. It returns false while work remains.
func (c *change) advance() bool {
	s := c.service
	slice := s.shard.BeginSlice(port.BackgroundSlice)
	for budget := commandsPerTurnMax; len(c.unsent) > 0; {
		run := &c.unsent[0]
		if run.next == run.end {
			c.unsent = c.unsent[1:]
			continue
		}
		if budget == 0 || !s.shard.CanSendRPC() {
			return false
		}
		c.sendCommand(run.kind, run.topic, run.next)
		if budget--; slice.Over() {
			budget = 0
		}
		run.next++
	}
	if c.pending > 0 || !s.level.reached(s.state.FeatureLevel()) {
		return false
	}
	s.current = nil
	s.decider.finish(c)
	for _, respond := range c.duplicates {
		respond()
	}
	return true
}

// respond reports the outcome to the requester of the change. A nil err means success.
func (c *change) respond(err *proto.Error) {
	s := c.service
	s.shard.Wheel.Disarm(&c.timer)
	switch {
	case c.done != nil:
		c.done(err)
	case c.group != nil:
		c.groupDone(err)
	case c.responded:
	case err != nil:
		c.responded = true
		s.shard.Reject(&c.request, err)
	default:
		c.responded = true
		if batch, ok := c.response.(*proto.ApplyChangesResponse); ok {
			batch.MetadataEpoch = c.outcome.Epoch
		}
		s.shard.Reply(&c.request, c.response)
	}
}

// sendCommand orders the shard that owns a partition to apply the change.
func (c *change) sendCommand(kind mail.MessageKind, topic *core.Topic, number int) {
	s := c.service
	at := Placement{Topic: topic, Number: core.PartitionNumber(number)}
	if kind == mail.MessageAssignPartition {
		at = PlacementOf(c.state, c.outcome.Partitions[number])
	}
	id := at.Topic.Partitions[at.Number].ID
	if kind == mail.MessageCreatePartition || kind == mail.MessageAssignPartition {
		s.host.Place(at, c.state)
	}
	message := mail.Message{Kind: kind, To: s.shard.LocalAddress(id), Epoch: c.outcome.Epoch,
		Partition: id, Topic: at.Topic, Number: at.Number, Base: at.Base, Target: at.Target}
	if message.To == s.shard.Address() && id != s.shard.InTransit {
		s.host.ApplyCommand(message)
		return
	}
	o := commands.Get(s.shard)
	o.change = c
	c.pending++
	s.shard.SendRPC(&o.RPC, o, &message)
}

// fail responds to a command that was rejected or lost.
func (c *change) fail(err *proto.Error) {
	s := c.service
	c.respond(err)
	if _, ok := c.command.(*cluster.ProducerReserve); ok {
		s.ids.failWaiting(s.shard, err)
	}
	if _, ok := c.command.(*cluster.NodeRegister); ok {
		s.host.Fail(err)
	}
	if _, ok := c.command.(*cluster.NodeStart); ok && !s.decider.registeredIn(s.state) {
		s.host.Fail(err)
	}
}

// groupDone is called when one of a request's changes has finished, and responds after the last
// one. If another request has created the same topic in the meantime, that counts as a success.
func (c *change) groupDone(err *proto.Error) {
	if err != nil && err.Code != proto.CodeTopicExists {
		c.group.err = err
	}
	c.group.changeDone()
}

// Expire times out the client's request. The change itself continues.
func (c *change) Expire() {
	if !c.responded {
		c.responded = true
		c.service.shard.Reject(&c.request, port.ErrTimedOutRequest)
	}
}

// changeGroup is a request that needs several changes.
type changeGroup struct {
	port.RequestTimeout
	remaining int
	err       *proto.Error
}

// changeDone responds if no other change remains.
func (g *changeGroup) changeDone() {
	switch g.remaining--; {
	case g.remaining > 0 || !g.Stop():
	case g.err != nil:
		g.Shard.Reject(&g.Request, g.err)
	default:
		g.Shard.Reply(&g.Request, nil)
	}
}

// submit proposes a change. The shards apply it once it is committed and all earlier changes have
// finished.
func (s *Service) submit(c *change) *proto.Error {
	if s.queued.Len() >= changesMax {
		return errOverloaded
	}
	c.guard = s.state.GuardOf(c.request.Body)
	if err := cmp.Or(s.state.CheckGuard(c.guard), s.state.Fits(c.command)); err != nil {
		return err
	}
	if err := s.decider.propose(c); err != nil {
		return err
	}
	if c.responded = c.request.Kind != mail.RequestAdmin; !c.responded {
		s.shard.Wheel.Arm(&c.timer, c, c.deadline)
	}
	return nil
}
