package metadata

import (
	"fmt"
	"iter"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// localLog is the decider of a single broker. A command is decided once it is durable in the
// metadata log, and only then is it applied to the state.
type localLog struct {
	service *Service
	guard   *localGuard
}

// admit handles the request immediately, because no other node can have changed the metadata.
func (l localLog) admit(r mail.Request) { l.service.handle(&r) }

func (l localLog) propose(c *change) *proto.Error {
	core.Assert(len(c.followUps) == 0, "only a cluster has operations of several commands")
	subjects := l.service.state.SubjectsOf(c.request.Body)
	if err := l.guard.check(c.request.Body, subjects, l.newestEpoch()); err != nil {
		return err
	}
	next, err := l.service.append(cluster.AppendCommand(nil, c.command), allowedOnFullDisk(c.command))
	if err != nil {
		return err
	}
	c.next = next
	l.service.queued.Push(c)
	l.guard.record(subjects, l.newestEpoch())
	return nil
}

// newestEpoch returns the epoch after the queued commands. Each raises the epoch by one when it is applied.
func (l localLog) newestEpoch() uint64 {
	return l.service.state.Epoch() + uint64(l.service.queued.Len())
}

// allowedOnFullDisk reports whether a command is accepted while the disk is full. Deleting a topic or
// lowering its retention frees space, and revoking a permission or pausing a group must always
// work. Offloading frees space too, and it needs the bucket's mode. The first consumer group creates
// the coordinators' topic, and its consumers may be needed to drain the backlog. A broker can do
// none of that before it has migrated.
func allowedOnFullDisk(command cluster.Command) bool {
	switch command := command.(type) {
	case *cluster.Batch:
		return !slices.ContainsFunc(command.Commands, func(c cluster.Command) bool { return !allowedOnFullDisk(c) })
	case *cluster.TopicCreate:
		return core.IsCoordinatorTopic(command.Name)
	case *cluster.AccessAlter, *cluster.TopicDelete, *cluster.TopicAlter, *cluster.QueueAlter,
		*cluster.RemoteSet, *cluster.RetentionDefaults, *cluster.FeatureRaise:
		return true
	}
	return false
}

func (l localLog) committed(c *change) bool {
	return c.next <= l.service.replica.CommittedOffset(core.DurabilitySync)
}

func (l localLog) apply(c *change) bool {
	var err *proto.Error
	if c.outcome, err = l.service.state.Apply(c.command); err != nil {
		// The epoch has advanced anyway. Without a new view, the reactors would seem out of date.
		l.service.publish(l.service.state)
		c.fail(err)
		return false
	}
	for _, topic := range c.outcome.Tiered {
		c.unsent = append(c.unsent, commandRange{mail.MessageConfigurePartition, topic, 0, len(topic.Partitions)})
	}
	for _, effect := range c.outcome.ByTopic() {
		switch topic, before := effect.Topic, effect.PartitionsBefore; {
		case topic == nil:
		case effect.Deleted:
			c.sendDeletion(&effect)
		case effect.Configured:
			c.unsent = append(c.unsent, commandRange{mail.MessageConfigurePartition, topic, 0, before})
			fallthrough
		default:
			c.unsent = append(c.unsent,
				commandRange{mail.MessageCreatePartition, topic, before, len(topic.Partitions)})
		}
	}
	return true
}

func (l localLog) finish(c *change) {
	l.service.publish(l.service.state)
	l.run() // the change may have finalized a feature level
	c.respond(nil)
}

// run records the retention defaults if the configuration has others than the metadata.
func (l localLog) run() {
	if s := l.service; !s.Migrating() && s.state.RetentionUnrecorded() && s.shard.Now >= s.recordRetentionAt && !s.shard.Stopping {
		s.recordRetention()
	}
}

func (l localLog) pending() iter.Seq[*change] {
	return func(yield func(*change) bool) {
		for i := range l.service.queued.Len() {
			if !yield(*l.service.queued.At(i)) {
				return
			}
		}
	}
}

// boot registers the node. It first finalizes the newest feature level in a new data directory,
// which never needs a downgrade.
func (l localLog) boot() error {
	s := l.service
	if s.Migrating() {
		return l.proposeRaise()
	}
	level := s.state.FeatureLevel()
	var rejected *proto.Error
	isNew := len(s.state.Nodes()) == 0
	if isNew {
		level = core.LevelNewest
		rejected = s.submit(&change{service: s, command: &cluster.FeatureFinalize{Level: level}})
	}
	s.level.init(&s.shard.Ports, level)
	if rejected != nil {
		return fmt.Errorf("cannot finalize the feature level of a new data directory: %w", rejected)
	}
	if isNew || s.state.RetentionUnrecorded() {
		s.recordRetention()
	}
	command, err := s.state.PlanRegister(s.shard.Options.Rules.Node, s.shard.Options.DirectoryID)
	if err != nil {
		return fmt.Errorf("cannot register this node: %w", err)
	}
	if command == nil {
		s.publish(s.state)
		return nil
	}
	if rejected := s.submit(&change{service: s, command: command}); rejected != nil {
		return fmt.Errorf("cannot register this node: %w", rejected)
	}
	return nil
}

// appendState includes the commands that are in the log but not applied yet.
func (l localLog) appendState(b []byte) []byte {
	state := l.service.state.Clone()
	for c := range l.pending() {
		_, _ = state.Apply(c.command)
	}
	return state.AppendSnapshot(b)
}

// rolledBack fails the commands that were lost in a failed log write. They were never applied to
// the state, so the state does not have to be rebuilt.
func (l localLog) rolledBack(next core.Offset, err error) {
	queued := &l.service.queued
	for n := queued.Len(); n > 0; n-- {
		c := queued.Pop()
		if c.next <= next {
			queued.Push(c)
			continue
		}
		c.fail(port.StorageError(err))
	}
}

func (localLog) isSlow(core.NodeID) bool { return false }

// quorum describes a single broker as its own controller and only voter.
func (l localLog) quorum() (controller core.NodeID, voters, expected []core.NodeID) {
	own := l.service.shard.Options.Rules.Node
	return own, []core.NodeID{own}, nil
}

// A single broker has no peers to wait for, hear from or hand over to.

func (localLog) receive(mail.Message)                             {}
func (localLog) stop()                                            {}
func (localLog) status() Status                                   { return Status{} }
func (localLog) registeredIn(*cluster.Metadata) bool              { return true }
func (localLog) leaderTerm() core.Term                            { return 1 }
func (localLog) reportWaiting()                                   {}
func (localLog) mayServe() bool                                   { return true }
func (localLog) transferLeadership(core.PartitionID, core.NodeID) {}

func (localLog) handOver() bool              { return false }
func (localLog) handOverTo(core.NodeID) bool { return false }
func (localLog) offerToUpload()              {}
