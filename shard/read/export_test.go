package read

import (
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/push"
)

// Internals exported for the external test package.

const DeliverBytesShared = deliverBytesShared
const DeliveriesPerSubscriptionMax = deliveriesPerSubscriptionMax

func (x *fetch) Begin(want int64)                                     { x.begin(want) }
func (x *fetch) Queued() *bool                                        { return &x.queued }
func (x *fetch) Read() *segment.Read                                  { return &x.read }
func (x *Partition) PopRunnable() *fetch                              { return x.shard.runnable.Pop().(*fetch) }
func (x *Partition) Waiters() []*fetch                                { return x.waiters }
func (x *subscribedPartition) Reserve(want int64) *delivery           { return x.reserve(want) }
func (x *subscribedPartition) Subscription() *subscription            { return x.subscription }
func (x *Partition) Shares() []*subscribedPartition                   { return x.subscribers }
func (x *subscription) Ready() *push.RoundRobin[*subscribedPartition] { return &x.ready }
func (x *Partition) Lookups() int                                     { return x.shard.lookups }

func (x *Shard) SourcesCapacity(r *mail.Request) int { return cap(x.watcher(r).set.sources) }
func (x *Partition) Machine() *Shard                 { return x.shard }
