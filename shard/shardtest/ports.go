package shardtest

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Clock is a manually advanced clock.
type Clock struct{ Wall, monotonic int64 }

func (c *Clock) Now() int64 { return c.Wall }

func (c *Clock) Monotonic() int64 { return c.monotonic }

// Advance moves the clock forward.
func (c *Clock) Advance(d time.Duration) {
	c.Wall += int64(d)
	c.monotonic += int64(d)
}

// Start is the wall clock at the start of every test.
var Start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// NewClock begins at Start.
func NewClock() *Clock {
	return &Clock{Wall: Start.UnixNano(), monotonic: 1_000_000_000}
}

// Workers queues jobs until the test runs a turn.
type Workers struct {
	jobs []core.Job
	Full bool
	Held bool // jobs are accepted, but don't run
}

func (w *Workers) Submit(j core.Job) bool {
	if w.Full || len(w.jobs) >= 16 {
		return false
	}
	w.jobs = append(w.jobs, j)
	return true
}

// Out collects what a machine sends.
type Out struct {
	node          *Node
	Responses     []mail.Response
	ResponsesFull bool
	MessagesFull  bool
	keep          bool // if false, responses are counted and discarded
	Count         int
	Batches       bool // keep the batches of discarded responses
	Out           []*mail.Batches
}

func (o *Out) Respond(_ int, a *mail.Response) bool {
	if o.ResponsesFull {
		return false
	}
	o.Count++
	if o.keep {
		o.Responses = append(o.Responses, *a)
	} else if o.Batches && a.Batches != nil {
		o.Out = append(o.Out, a.Batches)
	}
	return true
}

func (o *Out) Message(m *mail.Message) bool {
	if m.To.Node != nodeID { // a broadcast to the other nodes
		return true
	}
	if intercept := o.node.Intercept; intercept != nil && intercept(m) {
		return true
	}
	shard := m.To.Shard
	if f := o.node.Faults; f != nil {
		f.take(o.node.T, *m)
		return true
	}
	if o.MessagesFull || len(o.node.incoming[shard]) >= 8 {
		return false
	}
	o.node.incoming[shard] = append(o.node.incoming[shard], *m)
	return true
}

func (o *Out) Publish(v core.View) { o.node.View = v }
