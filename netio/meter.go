package netio

import (
	"sync"
	"sync/atomic"
	"time"
)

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
