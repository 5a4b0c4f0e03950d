package shard

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
)

// Internals exported for the external test package.

const AcksNone = acksNone
const DeliverBytesShared = deliverBytesShared
const DeliveriesPerSubscriptionMax = deliveriesPerSubscriptionMax
const ThrottleNanosMax = throttleNanosMax

func (x *Machine) Counts() *Counts                             { return &x.counts }
func (x *Machine) Delaying() *core.Queue[*delayer]             { return &x.delaying }
func (x *Machine) Fetches() *fetchShard                        { return &x.fetches }
func (x *Machine) Lookups() int                                { return x.lookups }
func (x *Machine) Partitions() map[core.PartitionID]*partition { return x.partitions }
func (x *Machine) Settle()                                     { x.advance() }
func (x *ack) Duplicate() bool                                 { return x.duplicate }
func (x *ack) Next() *ack                                      { return x.next }
func (x *ack) NextOffset() core.Offset                         { return x.nextOffset }
func (x *ackQueue) Count() int                                 { return x.count }
func (x *ackQueue) First() *ack                                { return x.first }
func (x *partition) Acks() *ackQueue                           { return &x.acker.acks }
func (x *partition) Producers() *producerTable                 { return &x.producers }
func (x *fetch) Begin(want int64)                              { x.begin(want) }
func (x *fetch) Queued() *bool                                 { return &x.queued }
func (x *fetch) Read() *segment.Read                           { return &x.read }
func (x *fetchShard) PopRunnable() *fetch                      { return x.runnable.Pop().(*fetch) }
func (x *fetches) Waiters() []*fetch                           { return x.waiters }
func (x *partition) Inspect() *inspection                      { return x.inspector.inspect }
func (x *partition) Fetches() *fetches                         { return &x.fetches }
func (x *partition) Subscribers() *subscribers                 { return &x.subscribers }
func (x *producerTable) Append(b producedBatch, offset core.Offset, now int64) {
	x.append(b, offset, now)
}
func (x *producerTable) ByID() map[core.ProducerID]*producer          { return x.byID }
func (x *subscribedPartition) Reserve(want int64) *delivery           { return x.reserve(want) }
func (x *subscribedPartition) Subscription() *subscription            { return x.subscription }
func (x *subscribers) Shares() []*subscribedPartition                 { return x.list }
func (x *subscription) Ready() *push.RoundRobin[*subscribedPartition] { return &x.ready }
func (x *partition) PendingBytes() int64                              { return x.acker.pendingBytes }

// Produced returns the fields of a batch that the producer table remembers.
func Produced(id core.ProducerID, epoch int16, sequence, span int32) producedBatch {
	return producedBatch{id, epoch, sequence, span}
}

// CommittedState returns the contents of a state file for a partition's committed state.
func (x *Machine) CommittedState(id core.PartitionID) []byte {
	return x.replicas.byID[id].applied.AppendState(nil)
}

// RegisterPart adds one line for data partitions to partTypes, until the test ends.
func RegisterPart(t *testing.T, id section, frame format.FrameKind, request mail.RequestKind,
	create func(*port.Partition) port.Part) {
	before := partTypes
	t.Cleanup(func() { partTypes = before })
	partTypes = slices.Insert(slices.Clone(before), len(before)-1, partType{section: id,
		kinds: kindData, frame: frame, requests: []mail.RequestKind{request},
		create: func(s *partitionState) port.Part { return create(&s.Partition) }})
}

// RestoreState returns the state of a data partition after it has loaded a state.
func RestoreState(state []byte) ([]byte, error) {
	var s partitionState
	s.init(&Machine{}, 2, &core.Topic{Name: "t"}, 0)
	err := s.Restore(state)
	return s.AppendState(nil), err
}

// FollowerReads returns what a partition's readers would see if this replica were a follower.
func (x *Machine) FollowerReads(id core.PartitionID) *port.Partition {
	r := x.replicas.byID[id]
	err := r.serveFollowerRead(&mail.Request{Kind: mail.RequestDescribe, Partition: id, LastEpoch: -1})
	core.Assert(err == nil, "the replica can describe itself")
	return &r.followerReads.Partition
}
