package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Reserve begins a delivery to a member, and reads nothing for it yet.
func (p *Partition) Reserve(group, member string, records int) *grant {
	q := p.byName[group]
	s := q.workers.members[member]
	s.subscription.Credit = int64(records)
	limits := q.levels[0].claimLimits(int64(records))
	span, _ := q.levels[0].window.Claim(&limits, nil)
	return s.reserve(q.levels[0], span)
}

// FailRead ends such a delivery with a read error.
func (p *Partition) FailRead(group, member string, records int, err *proto.Error) {
	p.Reserve(group, member, records).Failed(err)
}

// Kept returns three counts. The first two are the ended consumers that are kept because they may
// still hold leases, in the group and in the member's newest subscription. The third is the number
// of consumers that are listed under the member.
func (p *Partition) Kept(group, member string) (ofGroup, ofSubscription, ofMember int) {
	q := p.byName[group]
	for s := q.workers.members[member]; s != nil; s = s.older {
		if ofMember++; ofMember == 1 {
			ofSubscription = len(s.subscription.departed)
		}
	}
	return len(q.workers.departed), ofSubscription, ofMember
}

const DeadLetterRecordsMax = deadLetterRecordsMax
const DeadLetterWaiting = deadLetterWaiting
const DeadLetterWritersMax = deadLetterWritersMax
const LeftSpare = departedSlack
const (
	QueueGrace        = disconnectGrace
	FinalAttemptGrace = finalAttemptGrace
)
const SettleRangesWaitMax = settleRangesWaitMax

func (x *DeadLetterWriter) Partition() *Partition      { return x.partition }
func (x *DeadLetterWriter) RetryNow()                  { x.retryNow() }
func (x *DeadLetterWriter) Schedule()                  { x.schedule() }
func (x *DeadLetterWriter) Source() *deadLetterSource  { return &x.source }
func (x *DeadLetterWriter) State() deadLetterState     { return x.state }
func (x *Grant) Leased() *mail.Leased                  { return &x.leased }
func (x *Partition) ByName() map[string]*queueGroup    { return x.byName }
func (x *Partition) List() []*queueGroup               { return x.list }
func (x *Partition) Machine() *Shard                   { return x.shard }
func (x *Partition) Settles() *int                     { return &x.settles }
func (x *Shard) DeadLetterWriters() *deadLetterWriters { return &x.deadLetterWriters }
func (x *deadLetterWriters) Active() int               { return x.active }
func (x *queueGroup) Left() []*consumer                { return x.workers.departed }
func (x *queueGroup) Members() map[string]*consumer    { return x.workers.members }
func (x *queueGroup) Paused() bool                     { return x.settings.Paused }
func (x *queueGroup) Shares() []*consumer              { return x.workers.consumers }
func (x *queueGroup) Window() *window.Window {
	return x.partition.Offsets.Table.Window(x.name)
}

type DeadLetterWriter = deadLetterWriter
type Grant = grant

var DeadLetterProducer = deadLetterProducer
var NewDeadLetterWriter = newDeadLetterWriter

// ListCapacity returns the capacity of the lists of a consumer's subscription.
func (s *consumer) ListCapacity() int {
	return cap(s.subscription.parked) + cap(s.subscription.unparked) + cap(s.subscription.departed)
}

// TakeOverFromItself leaves the group as a planned move would: no worker has claimed its leases yet.
func (x *queueGroup) TakeOverFromItself() {
	sections := x.handOver(false)
	for _, s := range x.workers.consumers {
		x.levels[0].window.AbandonLeases(s.holder, x.shard().Now, 0, func(uint16) int64 { return int64(failoverGrace) }, 0)
	}
	x.adopt(&sections[0], true)
}
