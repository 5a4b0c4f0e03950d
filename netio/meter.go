package netio

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// quotaBurst is the burst allowance, as a duration at the quota's rate.
	quotaBurst = int64(time.Second)
	// QuotaDelayMax is the longest delay of a response. A producer that is further over its quota,
	// such as one that does not wait for acknowledgments, is rejected.
	QuotaDelayMax = int64(5 * time.Second)
)

// meter tracks one principal's usage on this node, across all reactors.
type meter struct {
	produce, fetch bucket
	lightFetch     bucket // the part of fetch for which light readers did not wait
	connections    int    // under meters.mu

	// pendingEvictions is how many of this principal's connections must close to make room for
	// other principals.
	pendingEvictions atomic.Int64
}

// bucket is a token bucket stored as one number: the monotonic time by which the quota's rate will
// have covered all bytes charged so far.
type bucket struct{ paid atomic.Int64 }

func (b *bucket) charge(now int64, bytes int, perSecond uint64) {
	cost := int64(bytes) * int64(time.Second) / int64(perSecond)
	for {
		if paid := b.paid.Load(); b.paid.CompareAndSwap(paid, max(paid, now)+cost) {
			return
		}
	}
}

// debt returns how many nanoseconds the principal must wait. Zero or less means no wait.
func (b *bucket) debt(now int64) int64 { return b.paid.Load() - now - quotaBurst }

// limitDebt forgives the debt above a limit. The bucket must belong to one reactor.
func (b *bucket) limitDebt(now, limit int64) { b.paid.Store(min(b.paid.Load(), now+quotaBurst+limit)) }

// idle reports whether the principal has no connections and its token buckets are full.
func (m *meter) idle(now int64) bool {
	return m.connections == 0 && max(m.produce.paid.Load(), m.fetch.paid.Load(), m.lightFetch.paid.Load()) <= now
}

// meters holds the meters of the principals that are connected or have recently used their quota,
// because reconnecting must not reset a quota. It is locked when a connection authenticates or
// closes.
type meters struct {
	mu     sync.Mutex
	byName map[string]*meter
	swept  int // the size of byName after idle meters were last removed
}

func (l *meters) acquire(name string) (m *meter, connections int) {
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

func (l *meters) release(name string, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.byName[name]
	if m.connections--; m.idle(now) {
		delete(l.byName, name)
	} else if len(l.byName) > 2*l.swept {
		maps.DeleteFunc(l.byName, func(_ string, m *meter) bool { return m.idle(now) })
		l.swept = len(l.byName)
	}
}
