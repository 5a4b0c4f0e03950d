package client

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (

	// FailoverTime is how long a majority may take to serve without the rest.
	FailoverTime = 10e9
	// consumerStride is how many records prove that a consumer is making progress. It spans several
	// responses.
	consumerStride = 40
)

// Produced returns the partitions that have a producer.
func (c *Cluster) Produced() []*History {
	return slices.DeleteFunc(c.Histories(), func(h *History) bool {
		return !slices.ContainsFunc(c.Producers, func(w *Producer) bool { return w.history == h && !w.done() })
	})
}

// AwaitWrites waits until every partition with a producer and at least factor replicas acknowledges a
// new batch.
func (c *Cluster) AwaitWrites(limit int64, factor int) {
	c.WriteAfter = c.Clock.Elapsed
	c.Await(limit, func() string {
		for _, h := range c.Produced() {
			if h.Topic.Factor >= factor && h.AckedFrom <= c.WriteAfter {
				return fmt.Sprintf("%v takes no batch; last error: %v", h, h.LastError)
			}
		}
		return ""
	})
}

func (c *Cluster) Written() string {
	for _, w := range c.Producers {
		if !w.done() {
			return fmt.Sprintf("%v of %v is not acknowledged; last error: %v", w.waiting[0],
				w.history,
				w.history.LastError)
		}
	}
	return ""
}

// AwaitConsumers waits for the consumers to reach the end. A consumer that makes small fetches from
// any node may need longer than a failover to catch up, so one that is making progress gets twice
// the time.
func (c *Cluster) AwaitConsumers(limit int64, factor int) {
	from := map[*Consumer]int64{}
	for _, r := range c.Consumers {
		from[r] = r.Next
	}
	c.Await(limit, func() (missing string) {
		for _, r := range c.Consumers {
			if r.Next < from[r]+consumerStride {
				missing = cmp.Or(missing, r.Behind(factor))
			}
		}
		return missing
	})
	c.Await(limit, func() string { return c.followed(factor) })
}

// followed checks that consumers have reached the end of partitions with at least factor replicas.
func (c *Cluster) followed(factor int) (missing string) {
	for _, r := range c.Consumers {
		missing = cmp.Or(missing, r.Behind(factor))
	}
	return missing
}

// Behind describes a lagging consumer's position, if its partition has at least factor replicas.
func (r *Consumer) Behind(factor int) string {
	h := r.History
	if h.Topic.Deleted || h.Topic.Factor < factor || !h.Strict() || r.Next >= h.End {
		return ""
	}
	return fmt.Sprintf("a consumer of %v is at %d of %d; last error: %v", h, r.Next, h.End,
		h.LastError)
}

func (c *Cluster) Consumed() string {
	missing := c.followed(1)
	for _, g := range c.Streams {
		missing = cmp.Or(missing, g.Missing())
	}
	return cmp.Or(missing, c.JobsFinished())
}

// JobsFinished describes a queue group with unfinished jobs, or returns "".
func (c *Cluster) JobsFinished() (missing string) {
	for _, g := range c.Queues {
		missing = cmp.Or(missing, g.Missing())
	}
	return missing
}

func (c *Cluster) AuditLogs() {
	list := c.Histories()
	consumers, records := make([]*Consumer, len(list)), make([][]Record, len(list))
	for i, h := range list {
		if consumers[i] = c.NewConsumer(h); h.Ledger != nil {
			h.Ledger.FinalRead = &FinalRead{}
			consumers[i].final = h.Ledger.FinalRead
		}
		consumers[i].Take = func(b proto.Batch) { records[i] = append(records[i], h.Observed(b)...) }
	}
	if c.ReadAll(consumers); c.Failed != nil {
		return
	}
	for i, h := range list {
		if h.Audit(consumers[i].Start, records[i]); h.Ledger != nil {
			h.Ledger.FinalRead.Start, h.Ledger.FinalRead.End = consumers[i].Start, consumers[i].Next
			h.Ledger.audit()
		}
	}
}

func (c *Cluster) ReadAll(consumers []*Consumer) {
	c.Await(world.HealTime, func() (missing string) {
		for _, r := range consumers {
			if !r.AtEnd {
				r.Fetch()
				missing = fmt.Sprintf("%v is read up to %d; last error: %v", r.History, r.Next,
					r.History.LastError)
			}
		}
		return missing
	})
}
