package shard

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/push"
)

// What the package's tests look at, which are outside of it.

const AcksNone = acksNone
const ChangesMax = changesMax
const DeliverBytesShared = deliverBytesShared
const DeliveriesPerSubscriptionMax = deliveriesPerSubscriptionMax
const ThrottleNanosMax = throttleNanosMax

func (x *Machine) Admin() *admin                   { return x.admin }
func (x *Machine) Counts() *Counts                 { return &x.counts }
func (x *Machine) Delaying() *core.Queue[*delayer] { return &x.delaying }
func (x *Machine) Fetches() *fetchShard            { return &x.fetches }
func (x *Machine) Lookups() int                    { return x.lookups }
func (x *Machine) NewPartition(id core.PartitionID, topic *core.Topic,
	number core.PartitionNumber) *partition {
	return x.newPartition(id, topic, number)
}
func (x *Machine) Partitions() map[core.PartitionID]*partition { return x.partitions }
func (x *Machine) Settle()                                     { x.advance() }
func (x *ack) Duplicate() bool                                 { return x.duplicate }
func (x *ack) Next() *ack                                      { return x.next }
func (x *ack) NextOffset() core.Offset                         { return x.nextOffset }
func (x *ackQueue) Count() int                                 { return x.count }
func (x *ackQueue) First() *ack                                { return x.first }
func (x *partition) Acks() *ackQueue                           { return &x.acker.acks }
func (x *admin) Metadata() *cluster.Metadata                   { return x.metadata }
func (x *admin) ReplayBatch(batch proto.Batch) error           { return x.replayBatch(batch) }
func (x *admin) Replica() *replica.Replica                     { return &x.replica }
func (x *partition) Producers() *producerTable                 { return &x.producers }
func (x *fetch) Begin(want int64)                              { x.begin(want) }
func (x *fetch) Queued() *bool                                 { return &x.queued }
func (x *fetch) Read() *segment.Read                           { return &x.read }
func (x *fetchShard) Runnable() *core.Queue[*fetch]            { return &x.runnable }
func (x *fetches) Waiters() []*fetch                           { return x.waiters }
func (x *partition) Inspect() *inspection                      { return x.inspector.inspect }
func (x *partition) Cursors() *group.Cursors                   { return x.cursors() }
func (x *partition) Fetches() *fetches                         { return &x.fetches }
func (x *partition) Subscribers() *subscribers                 { return &x.subscribers }
func (x *producerTable) Append(b producedBatch, offset core.Offset, now int64) {
	x.append(b, offset, now)
}
func (x *producerTable) ByID() map[core.ProducerID]*producer     { return x.byID }
func (x *subscribedPartition) Reserve(want int64) *delivery      { return x.reserve(want) }
func (x *subscribedPartition) Subscription() *subscription       { return x.subscription }
func (x *subscribers) Shares() []*subscribedPartition            { return x.shares }
func (x *subscription) Ready() *push.Round[*subscribedPartition] { return &x.ready }
func (x *partition) PendingBytes() int64                         { return x.acker.pendingBytes }

// Produced says of a batch what the table of producers remembers.
func Produced(id core.ProducerID, epoch int16, sequence, span int32) producedBatch {
	return producedBatch{id, epoch, sequence, span}
}
