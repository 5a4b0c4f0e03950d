package shard

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
	"github.com/pulsemq/pulsemq/shard/shardtest/counter"
)

// Internals exported for the external test package.

const AcksNone = acksNone
const ThrottleNanosMax = throttleNanosMax

func (x *Machine) Counts() *Counts                             { return &x.counts }
func (x *Machine) Delaying() *core.Queue[*delayer]             { return &x.delaying }
func (x *Machine) Partitions() map[core.PartitionID]*partition { return x.partitions }
func (x *Machine) Settle()                                     { x.advance() }
func (x *ack) Next() *ack                                      { return x.next }
func (x *ack) NextOffset() core.Offset                         { return x.nextOffset }
func (x *ackQueue) Count() int                                 { return x.count }
func (x *ackQueue) First() *ack                                { return x.first }
func (x *partition) Acks() *ackQueue                           { return &x.acker.acks }
func (x *partition) Producers() *producer.Table                { return &x.producers }
func (x *partition) Inspect() *inspection                      { return x.inspector.inspect }

// EvictionCandidates returns the partitions that an eviction would visit.
func (x *Machine) EvictionCandidates() []core.PartitionID { return x.census.holders }

// CountVisits returns the number of replicas that the last count of memory visited.
func (x *Machine) CountVisits() int { return x.census.visited }

// MemoryCounts returns how often the shard has counted its memory.
func (x *Machine) MemoryCounts() uint64 { return x.census.round }

// CommittedState returns the contents of a state file for a partition's committed state.
func (x *Machine) CommittedState(id core.PartitionID) []byte {
	return x.replicas.byID[id].applied.AppendState(nil)
}

// RestoreState returns the state of a data partition after it has loaded a state.
func RestoreState(state []byte) ([]byte, error) {
	var s partitionState
	s.init(registered(), 2, &core.Topic{Name: "t"}, 0)
	err := s.Restore(state)
	return s.AppendState(nil), err
}

// FollowerReads returns what a partition's readers would see if this replica were a follower.
func (x *Machine) FollowerReads(id core.PartitionID) *port.Partition {
	r := x.replicas.byID[id]
	err := r.serveFollowerRead(&mail.Request{Kind: mail.RequestDescribe, LeaderEpoch: -1, Partition: id, LastEpoch: -1})
	core.Assert(err == nil, "the replica can describe itself")
	return &r.followerReads.Partition
}

// registered returns a machine that can create parts, but has no store.
func registered() *Machine {
	m := new(Machine)
	m.progress.Shard = &m.Shard
	m.register()
	return m
}

// RegisterCounter adds the example part's entry to the registry, until the test ends.
func RegisterCounter(t *testing.T) {
	before := listPartTypes
	t.Cleanup(func() { listPartTypes = before })
	listPartTypes = func(m *Machine) []partType {
		counters := new(counter.Shard)
		return append(before(m), partType{
			section: 200, kinds: kindData, frame: counter.Frame, observes: format.FrameData,
			create:   func(s *partitionState) port.Part { return counters.New(&s.Partition) },
			eager:    true,
			requests: []mail.RequestKind{counter.RequestIncrement},
			messages: []mail.MessageKind{counter.MessageOffsets},
			service:  port.Service{Turn: port.Turn{port.Appends: counters.Flush}, Idle: counters.Idle},
		})
	}
}

// FrozenState returns the function with which a worker would encode a partition's state, or nil.
func (x *Machine) FrozenState(id core.PartitionID) func([]byte) []byte {
	return x.replicas.byID[id].newLogOwner().(segment.StateFreezer).FreezeState()
}

// AddVoter makes a serving partition account for the memory of another node.
func (x *Machine) AddVoter(id core.PartitionID, node core.NodeID) {
	p := x.partitions[id]
	topic := *p.Topic
	topic.Partitions = slices.Clone(topic.Partitions)
	topic.Partitions[p.Number].Voters = []core.NodeID{x.Options.Rules.Node, node}
	p.Topic = &topic
}

func (x *Machine) StateRoom(id core.PartitionID, kind ledger.StateKind) int {
	return x.partitions[id].StateRoom(kind, ledger.NewState)
}

// ReplacementOfFirstUnopened returns a function that acts like a leader's permission to replace the replica.
func (x *Machine) ReplacementOfFirstUnopened() func() {
	u := *x.replicas.reopener.waiting.Front()
	return func() { u.replace(u.replica.assignment.Leader, u.replica.assignment.Epoch) }
}

// Departing reports whether one of the shard's partitions is moving to another one.
func (x *Machine) Departing() bool { return x.mover.departure != nil }
