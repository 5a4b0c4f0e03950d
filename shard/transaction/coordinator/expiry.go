package coordinator

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// This file forgets idle IDs, when they expire or when the coordinator needs their space.

const (
	kafkaIDExpiry = 7 * 24 * time.Hour
	sdkIDExpiry   = time.Hour

	// evictionAgeMin protects an ID that was just initialized, or whose client may still ask for its
	// last outcome.
	evictionAgeMin = time.Minute

	// sweepInterval is the time between two checks for expired IDs, and sweepIDsMax limits the IDs
	// that one check forgets.
	sweepInterval = 10 * time.Second
	sweepIDsMax   = 1024
)

// useClass groups the IDs that expire and are evicted alike. The classes are in the order of eviction,
// which starts with the IDs that are least likely to be needed again.
type useClass uint8

const (
	// An SDK drops an ID after it has aborted a transaction, and never asks for that outcome.
	abortedBySDK useClass = iota
	// An SDK also drops an ID whose connection has closed, but may first ask for its last outcome.
	disconnectedSDK
	// An ID is used once if it has ended at most one transaction. Flink leaves one per checkpoint.
	// The class excludes a connection's newest ID, and an ID whose client has yet to learn of an abort.
	usedOnceByKafka
	// Evicting these makes a client's next transaction fail. An SDK then continues with a new ID,
	// whereas some Kafka clients have to be restarted.
	connectedSDK
	reusedByKafka
	// inUse IDs have an open or unfinished transaction, and are never forgotten.
	inUse
	useClasses
)

func (id *identity) useClass() useClass {
	switch sdk := proto.IsSDKTransactionalID(id.name); {
	case !id.idle():
		return inUse
	case sdk && id.last.ending == abortedByClient:
		return abortedBySDK
	case sdk && id.session == nil:
		return disconnectedSDK
	case sdk:
		return connectedSDK
	case id.ended <= 1 && id.session == nil && !id.last.ending.surprises():
		return usedOnceByKafka
	}
	return reusedByKafka
}

func (class useClass) expiry() time.Duration {
	if class == usedOnceByKafka || class == reusedByKafka {
		return kafkaIDExpiry
	}
	return sdkIDExpiry
}

// evictionAge returns how long an ID must be idle before it can be evicted.
func (class useClass) evictionAge() time.Duration {
	if class == abortedBySDK {
		return 0 // otherwise a failing application would fill the coordinator, because each abort takes an ID
	}
	return evictionAgeMin
}

// used makes an ID the most recently used one of its class.
func (c *Coordinator) used(id *identity) {
	if id.use != nil {
		c.byUse[id.class].Remove(id.use)
	}
	id.class = id.useClass()
	id.use = c.byUse[id.class].PushBack(id)
	if !c.sweep.Armed {
		c.shard.Wheel.Arm(&c.sweep, c, c.shard.Now+int64(sweepInterval))
	}
}

// orderByUse fills byUse when the coordinator starts.
func (c *Coordinator) orderByUse() {
	ids := slices.Clone(c.sorted)
	slices.SortStableFunc(ids, func(a, b *identity) int { return cmp.Compare(a.usedAt, b.usedAt) })
	for _, id := range ids {
		c.used(id)
	}
}

// oldest returns the least recently used ID of a class, if it has been idle for long enough. It
// never returns keep.
func (c *Coordinator) oldest(class useClass, idle time.Duration, keep *identity) *identity {
	e := c.byUse[class].Front()
	if e != nil && e.Value == keep {
		e = e.Next()
	}
	if e == nil || c.shard.Age(e.Value.(*identity).usedAt) < int64(idle) {
		return nil
	}
	return e.Value.(*identity)
}

// makeRoom evicts idle IDs other than keep until the state can grow by some bytes, and reports
// whether it can.
func (c *Coordinator) makeRoom(bytes int, keep *identity) bool {
	return c.evictUntil(func() bool { return c.bytes+bytes <= core.TransactionsBytesMax }, inUse, keep)
}

// idMemoryBytes estimates the heap that an ID uses in one instance of a coordinator.
func idMemoryBytes(name, client string) int { return 600 + len(name) + len(client) }

// idMemoryUsed returns the memory for the IDs and for the holders of forgotten ones.
func (s *state) idMemoryUsed() int { return s.idMemory + len(s.resumables)*resumableMemoryBytes }

// idMemoryMax returns the limit for idMemoryUsed. A leader has two instances of the coordinator.
func (c *Coordinator) idMemoryMax() int {
	return cmp.Or(c.shard.Options.TransactionalIDMemoryBytes, math.MaxInt) / core.TransactionsPartitions / 2
}

// makeRoomForID evicts idle IDs until there is memory for a new one, and reports whether there is.
// A previous leader with more memory may have stored more IDs than fit. The new ID then only has to
// replace its own size, and Expire evicts the rest gradually.
func (c *Coordinator) makeRoomForID(name, client string) bool {
	target := max(c.idMemoryMax(), c.idMemoryUsed()) - idMemoryBytes(name, client)
	return c.evictUntil(func() bool { return c.idMemoryUsed() <= target }, c.spared(), nil)
}

// spared returns the first class that is exempt from evictions for the memory limit. A burst of new
// IDs must not make long-lived Kafka producers fail, so their IDs stay unless they are the majority.
func (c *Coordinator) spared() useClass {
	if c.byUse[reusedByKafka].Len() <= len(c.sorted)/2 {
		return reusedByKafka
	}
	return inUse
}

// evictUntil evicts idle IDs until enough returns true, and reports whether it does. It evicts only
// from the classes before spared, and never evicts keep.
func (c *Coordinator) evictUntil(enough func() bool, spared useClass, keep *identity) bool {
	for class := useClass(0); class < spared && !enough(); {
		if id := c.oldest(class, class.evictionAge(), keep); id != nil {
			c.evict(id)
		} else {
			class++
		}
	}
	return enough()
}

func (c *Coordinator) evict(id *identity) {
	c.byUse[id.class].Remove(id.use)
	c.leaveSession(id)
	c.rememberCommit(id)
	holder, resumable := c.holderOf(id)
	c.write(appendHeader(c.shard.scratch, entryForget, id.key))
	if resumable {
		c.write(appendHolder(c.shard.scratch, holder, c.resumablesKept()))
	}
}

// hasForgotten reports whether this coordinator allocated a producer ID that no longer belongs to any
// transactional ID.
func (c *Coordinator) hasForgotten(p core.ProducerID) bool {
	return p.Transactional() && p.Coordinator() == c.partition.Number &&
		p < core.TransactionalProducer(c.partition.Number, c.counter) && c.byProducer[p] == nil
}

// Expire forgets the expired IDs, and those above the memory limit. If the coordinator has been idle
// since the last time, it also logs the finish entries that are waiting for a frame.
func (c *Coordinator) Expire() {
	left := sweepIDsMax
	for class := useClass(0); class < inUse && left > 0; {
		idle := class.expiry()
		if c.idMemoryUsed() > c.idMemoryMax() && class < c.spared() {
			idle = class.evictionAge()
		}
		if id := c.oldest(class, idle, nil); id != nil {
			c.evict(id)
			left--
		} else {
			class++
		}
	}
	if len(c.frames) > 0 && c.lastIndex == c.sweptIndex {
		c.mustWrite = true
		c.scheduleFlush()
	}
	if c.sweptIndex = c.lastIndex; len(c.sorted) > 0 {
		c.shard.Wheel.Arm(&c.sweep, c, c.shard.Now+int64(sweepInterval))
	}
}
