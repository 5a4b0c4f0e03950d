package netio

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A quota of bytes delays. Acknowledgements are held back, so that the producer's window fills; a
// reader's connection counts as Full, so that its session asks for no more records.

const (
	// quotaBurst is the time whose bytes may come at once.
	quotaBurst = int64(time.Second)
	// QuotaDelayMax is the longest that an answer is held back. A producer that is further ahead,
	// as one that waits for no acknowledgement, is refused.
	QuotaDelayMax = int64(5 * time.Second)
)

// meter is what one principal uses of this node, on all reactors.
type meter struct {
	produce, fetch bucket
	connections    int // under meters.mu
}

// bucket is a token bucket as one number: the monotonic time at which all bytes are paid for.
type bucket struct{ paid atomic.Int64 }

func (b *bucket) charge(now int64, bytes int, perSecond uint64) {
	cost := int64(bytes) * int64(time.Second) / int64(perSecond)
	for {
		if paid := b.paid.Load(); b.paid.CompareAndSwap(paid, max(paid, now)+cost) {
			return
		}
	}
}

// debt is for how many nanoseconds the principal has to wait, if it is positive.
func (b *bucket) debt(now int64) int64 { return b.paid.Load() - now - quotaBurst }

// meters has those of the principals that are connected or have a quota: to connect anew pays no
// debt. Its lock is taken when a login begins or ends.
type meters struct {
	mu     sync.Mutex
	byName map[string]*meter
}

func (l *meters) enter(name string) (m *meter, connections int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = make(map[string]*meter)
	}
	if m = l.byName[name]; m == nil {
		m = new(meter)
		l.byName[name] = m
	}
	m.connections++
	return m, m.connections
}

func (l *meters) leave(name string, hasQuota bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.byName[name]
	if m.connections--; m.connections == 0 && !hasQuota {
		delete(l.byName, name)
	}
}

// throttle is what waits on a connection because of a quota.
type throttle struct {
	acks    core.Queue[heldAck] // bounded by the requests that the session lets be unanswered
	reading bool                // the session has been told that the connection is Full
}

type heldAck struct {
	answer mail.Answer
	shard  core.ShardID
	due    int64
}

// ErrQuota refuses who is too far ahead of a quota.
var ErrQuota = &proto.Error{Code: proto.CodeOverloaded, WaitMs: 1000,
	Text: "the principal's quota of bytes a second is used up"}

// chargeProduce counts a batch, or refuses it.
func (c *Conn) chargeProduce(bytes int) *proto.Error {
	p, r := c.Principal, c.reactor
	if p.meter.produce.debt(r.now) > QuotaDelayMax {
		r.Stats.Throttled++
		return ErrQuota
	}
	p.meter.produce.charge(r.now, bytes, p.quota.ProduceBytes)
	return nil
}

// holdAck keeps an acknowledgement while its principal is in debt, and says whether it did.
func (c *Conn) holdAck(shard core.ShardID, a *mail.Answer) bool {
	p, r, debt := c.Principal, c.reactor, int64(0)
	if p.quota.ProduceBytes != 0 && r.phase == Serving {
		debt = p.meter.produce.debt(r.now)
	}
	if debt <= 0 && c.throttle.acks.Len() == 0 {
		return false
	}
	r.Stats.Throttled++
	c.throttle.acks.Push(heldAck{*a, shard, r.now + min(debt, QuotaDelayMax)})
	return true
}

// FetchQuota is how many bytes of batches the connection's principal may read in a second; 0 is no
// bound.
func (c *Conn) FetchQuota() uint64 { return c.Principal.quota.FetchBytes }

// ChargeFetch counts bytes of batches against that. SendRecords does so for those that it is given.
func (c *Conn) ChargeFetch(bytes int) {
	if rate := c.FetchQuota(); rate != 0 {
		c.Principal.meter.fetch.charge(c.reactor.now, bytes, rate)
	}
}

// overFetchQuota says whether the session has to wait for its Room.
func (c *Conn) overFetchQuota() bool {
	if c.FetchQuota() == 0 || c.Principal.meter.fetch.debt(c.reactor.now) <= 0 {
		return false
	}
	if !c.throttle.reading {
		c.throttle.reading = true
		c.reactor.Stats.Throttled++
	}
	return true
}

// unthrottle lets on what has waited long enough; at a shutdown all acknowledgements.
func (c *Conn) unthrottle() {
	r, t := c.reactor, &c.throttle
	for t.acks.Len() > 0 && c.Open() && (t.acks.Front().due <= r.now || r.phase != Serving) {
		held := t.acks.Pop()
		c.session.Answer(held.shard, &held.answer)
		t.acks.Rest()
	}
	if t.reading && c.Open() && !c.overFetchQuota() {
		t.reading = false
		c.session.Room()
	}
}
