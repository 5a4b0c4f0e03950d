package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

const (
	// clusterHealTime is the deadline for any operation in a cluster without faults.
	clusterHealTime = 40e9
	// failoverTime is how long a majority may take to serve without the rest.
	failoverTime = 10e9
	// readerStride is how many records prove that a consumer is making progress. It spans several
	// responses.
	readerStride = 40
)

// finale heals the cluster and checks every guarantee. After a failure, the remaining steps do
// nothing.
func (c *cluster) finale() {
	c.heal()
	c.await(clusterHealTime, c.allServe)
	c.await(clusterHealTime, c.changed)
	c.once(atRest, func() {})
	c.await(clusterHealTime, c.changed)
	c.awaitWrites(clusterHealTime, 1)
	c.await(clusterHealTime, c.settled)
	c.lastingFullDisks()
	c.lastingFault()
	c.forcedRecovery()
	c.calm = true
	c.await(clusterHealTime, c.written)
	c.auditLogs()
	c.await(clusterHealTime, c.consumed)
	var letters []*reader
	for _, g := range c.queues {
		letters = append(letters, g.letterReader())
	}
	c.readAll(letters)
	for _, g := range c.queues {
		g.auditTasks()
	}
	c.loseHistory()
	c.shutDown()
	c.verifyFolders()
}

// awaitWrites waits until every partition with at least factor replicas acknowledges a new batch.
func (c *cluster) awaitWrites(limit int64, factor int) {
	c.writeAfter = c.clock.monotonic
	c.await(limit, func() string {
		for _, h := range c.histories() {
			if h.topic.factor >= factor && h.ackedFrom <= c.writeAfter {
				return fmt.Sprintf("%v takes no batch; last error: %v", h, h.lastError)
			}
		}
		return ""
	})
}

// settled checks that the metrics report every replica in sync.
func (c *cluster) settled() string {
	for _, n := range c.nodes {
		if n.state != nodeUp {
			continue
		}
		for _, s := range n.step.Snapshots() {
			if r := s.Replication; r.UnderReplicated+r.Leaderless+r.Suspects > 0 ||
				r.LagRecords > 0 {
				c.until(c.clock.monotonic+200e6, nil) // snapshots are expensive
				return fmt.Sprintf("the replicas of %v are %+v", n, r)
			}
		}
	}
	return ""
}

// lastingFault takes down a node, or one direction of a link, until the others serve without it.
// This also exposes the data on former followers.
func (c *cluster) lastingFault() {
	if c.failed != nil {
		return
	}
	n := pick(c.world, c.nodes...)
	c.note("lasting fault", int64(n.id))
	if c.chance(3) {
		c.cut(n, c.other(n), 3*failoverTime)
		// Depose a leader while nothing is being written, so that it does not find out through
		// producers.
		c.until(c.clock.monotonic+3e9, nil)
		for _, w := range c.writers {
			clear(w.leaders)
		}
	} else {
		n.held, n.dark = true, c.chance(3)
		n.kill()
	}
	c.awaitWrites(failoverTime, 3)
	c.awaitReaders(failoverTime, 3)
	n.held = n.leaves
	c.heal()
	c.await(clusterHealTime, c.allServe)
	c.awaitWrites(clusterHealTime, 1)
}

func (c *cluster) written() string {
	for _, w := range c.writers {
		if !w.done() {
			return fmt.Sprintf("%v of %v is not acknowledged; last error: %v", w.waiting[0],
				w.history,
				w.history.lastError)
		}
	}
	return ""
}

// awaitReaders waits for the consumers to reach the end. A consumer that makes small fetches from
// any node may need longer than a failover to catch up, so one that is making progress gets twice
// the time.
func (c *cluster) awaitReaders(limit int64, factor int) {
	from := map[*reader]int64{}
	for _, r := range c.readers {
		from[r] = r.next
	}
	c.await(limit, func() (missing string) {
		for _, r := range c.readers {
			if r.next < from[r]+readerStride {
				missing = cmp.Or(missing, r.behind(factor))
			}
		}
		return missing
	})
	c.await(limit, func() string { return c.followed(factor) })
}

// followed checks that consumers have reached the end of partitions with at least factor replicas.
func (c *cluster) followed(factor int) (missing string) {
	for _, r := range c.readers {
		missing = cmp.Or(missing, r.behind(factor))
	}
	return missing
}

// behind describes a lagging consumer's position, if its partition has at least factor replicas.
func (r *reader) behind(factor int) string {
	h := r.history
	if h.topic.deleted || h.topic.factor < factor || !h.strict() || r.next >= h.end {
		return ""
	}
	return fmt.Sprintf("a consumer of %v is at %d of %d; last error: %v", h, r.next, h.end,
		h.lastError)
}

func (c *cluster) consumed() string {
	missing := c.followed(1)
	for _, g := range c.streams {
		missing = cmp.Or(missing, g.missing())
	}
	for _, g := range c.queues {
		missing = cmp.Or(missing, g.missing())
	}
	return missing
}

func (c *cluster) auditLogs() {
	list := c.histories()
	readers, records := make([]*reader, len(list)), make([][]record, len(list))
	for i, h := range list {
		readers[i] = c.newReader(h)
		readers[i].take = func(b proto.Batch) { records[i] = append(records[i], h.shown(b)...) }
	}
	if c.readAll(readers); c.failed != nil {
		return
	}
	for i, h := range list {
		h.audit(readers[i].start, records[i])
	}
}

func (c *cluster) readAll(readers []*reader) {
	c.await(clusterHealTime, func() (missing string) {
		for _, r := range readers {
			if !r.atEnd {
				r.fetch()
				missing = fmt.Sprintf("%v is read up to %d; last error: %v", r.history, r.next,
					r.history.lastError)
			}
		}
		return missing
	})
}

// shutDown stops all nodes at once: none may wait for another.
func (c *cluster) shutDown() {
	c.await(clusterHealTime, func() (missing string) {
		for _, p := range c.peers {
			p.close()
		}
		for _, n := range c.nodes {
			if n.held = true; n.state != nodeDown {
				n.stop()
				missing = n.String() + " does not stop"
			}
		}
		return missing
	})
}

// verifyFolders checks every disk as "pulsectl debug verify" does, because followers may have no
// readers.
func (c *cluster) verifyFolders() {
	for _, n := range c.nodes {
		if c.failed != nil || c.plan.diskFaults || c.plan.flips {
			return
		}
		if n.corrupted { // the journal may still hold the corrupt byte
			continue
		}
		var report strings.Builder
		if sum, err := inspect.Verify(n.files, inspect.NewReport(&report, false)); err != nil ||
			!sum.Healthy() {
			c.fail("the data folder of %v is not sound (%v): %s", n, err, &report)
		}
	}
}
