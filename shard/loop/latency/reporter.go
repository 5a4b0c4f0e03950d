package latency

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/shard"
)

// cause is something that a produce can wait for.
type cause int

const (
	causeDisk      cause = iota // this node's disk
	causeFollower               // other replicas, after this node had stored the batch
	causeThread                 // the shard's thread, while the rest of the process ran
	causePause                  // the whole process
	causeAdmission              // memory, a worker's check or a new leader, before the append
	causeFaults                 // the kernel, while it provided memory to the shard
	causeCount
)

var causeNames = [causeCount]string{"disk", "follower", "thread", "pause", "admission", "page_faults"}

// causeTimes holds the nanoseconds that a produce waited for each cause.
type causeTimes [causeCount]int64

func (t *causeTimes) largest() cause { return cause(slices.Index(t[:], slices.Max(t[:]))) }

// reportInterval is the usual time between a node's reports of one cause.
const reportInterval = int64(10 * time.Second)

// Reporter logs the slow acks of all of a node's shards, at a limited rate.
type Reporter struct {
	log  *slog.Logger
	last [causeCount]struct{ at, took atomic.Int64 }
}

// NewReporter returns a reporter that writes to log.
func NewReporter(log *slog.Logger) *Reporter { return &Reporter{log: log} }

// allow reports whether an ack may be logged, and if so, starts a new interval for its cause. An ack
// that is twice as slow as the last one is always allowed, so that a small delay cannot hide a large one.
func (r *Reporter) allow(c cause, ack span) bool {
	last := &r.last[c]
	at := last.at.Load()
	if ack.to-at < reportInterval && ack.length() < 2*last.took.Load() {
		return false
	}
	last.took.Store(ack.length())
	return last.at.CompareAndSwap(at, ack.to)
}

// report logs an ack. The message and the attributes are documented, and admin/report repeats the message.
func (r *Reporter) report(a *shard.AckTrace, took int64, times causeTimes, details []any) {
	attributes := append([]any{"cause", causeNames[times.largest()], "took_ms", millis(took)}, details...)
	for c, nanos := range times {
		if millis(nanos) > 0 {
			attributes = append(attributes, causeNames[c]+"_ms", millis(nanos))
		}
	}
	if a.TimedOut {
		attributes = append(attributes, "timed_out", true)
	}
	p := a.Partition
	r.log.Info("a produce request was slow", append(attributes,
		"topic", p.Topic.Name, "partition", int(p.Number), "shard", int(p.Shard.Options.Shard))...)
}

func millis(nanos int64) int64 { return time.Duration(nanos).Round(time.Millisecond).Milliseconds() }

// list joins values with commas, or returns "none".
func list[T any](values []T) string {
	if len(values) == 0 {
		return "none"
	}
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = fmt.Sprint(v)
	}
	return strings.Join(texts, ",")
}
