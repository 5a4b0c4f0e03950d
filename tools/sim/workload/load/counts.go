package load

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// loadCounts are the totals of a load, over all nodes.
type loadCounts struct {
	nanos, messages, batches, errors, waited int64

	turns, wakeups, syncs                int64
	appended, journalBytes, segmentBytes int64
	groups                               []int64 // by shard, node after node
	linkWrites                           []int64 // by socket between nodes
}

func (r *loadRun) totals() loadCounts {
	c := loadCounts{nanos: r.Clock.Elapsed, batches: int64(r.Counts[client.CountAcks]), errors: int64(r.errors),
		messages: int64(r.Counts[client.CountAcks] * r.records), waited: r.waited}
	for _, n := range r.World.Nodes {
		c.turns, c.wakeups, c.syncs = c.turns+n.Turns, c.wakeups+n.Wakeups, c.syncs+n.Device.Syncs
		for _, s := range n.Step.Snapshots() {
			c.appended += int64(s.Store.AppendBytes)
			c.journalBytes += int64(s.Store.JournalBytes)
			c.segmentBytes += int64(s.Store.SegmentBytes)
			c.groups = append(c.groups, int64(s.Store.JournalGroups))
		}
		for _, s := range n.Sockets { // without faults, the sockets don't change after warmup
			c.linkWrites = append(c.linkWrites, s.Writes)
		}
	}
	return c
}

func (c loadCounts) since(b loadCounts) loadCounts {
	for i := range b.groups {
		c.groups[i] -= b.groups[i]
	}
	for i := range b.linkWrites {
		c.linkWrites[i] -= b.linkWrites[i]
	}
	return loadCounts{c.nanos - b.nanos, c.messages - b.messages, c.batches - b.batches,
		c.errors - b.errors, c.waited - b.waited, c.turns - b.turns, c.wakeups - b.wakeups,
		c.syncs - b.syncs, c.appended - b.appended, c.journalBytes - b.journalBytes,
		c.segmentBytes - b.segmentBytes, c.groups, c.linkWrites}
}

func (c *loadCounts) perSecond(n int64) float64 { return float64(n) * 1e9 / float64(c.nanos) }

// busiest returns the highest rate among the counts.
func (c *loadCounts) busiest(counts []int64) float64 {
	return c.perSecond(slices.Max(append([]int64{0}, counts...)))
}

func (c *loadCounts) latency() time.Duration { return time.Duration(c.waited / max(c.batches, 1)) }

// amplification returns the bytes written per byte appended. Data that has not reached its segment
// by the end of the run counts as if it had.
func (c *loadCounts) amplification() float64 {
	return float64(c.journalBytes+max(c.segmentBytes, c.appended)) / float64(max(c.appended, 1))
}

func sum(counts []int64) (n int64) {
	for _, count := range counts {
		n += count
	}
	return n
}

func (c *loadCounts) print(out io.Writer) {
	fmt.Fprintf(out, "%.0f messages/s, mean latency %v, %d errors, write amplification %.2f\n",
		c.perSecond(c.messages), c.latency().Round(time.Microsecond), c.errors, c.amplification())
	fmt.Fprintf(out, "busiest shard: %.0f journal groups/s; busiest link: %.0f writes/s\n",
		c.busiest(c.groups), c.busiest(c.linkWrites))
	fmt.Fprintln(out, "per message, over all nodes:")
	for _, row := range []struct {
		name  string
		count int64
	}{
		{"shard turns", c.turns}, {"shard wakeups by other threads", c.wakeups},
		{"journal groups", sum(c.groups)}, {"fsyncs", c.syncs}, {"link writes", sum(c.linkWrites)},
		{"journal bytes", c.journalBytes}, {"segment bytes", c.segmentBytes},
	} {
		fmt.Fprintf(out, "%12.4f %s\n", float64(row.count)/float64(max(c.messages, 1)), row.name)
	}
}

// Flags declares the flags that describe a load.
func Flags() *load {
	l := &load{}
	flag.IntVar(&l.threads, "threads", 16, "with -load: shards per node, and as many reactors")
	flag.IntVar(&l.partitions, "partitions", 128, "with -load: partitions of the topic")
	flag.IntVar(&l.connections, "connections", 96, "with -load: producer connections, over all nodes")
	flag.IntVar(&l.inFlight, "in-flight", 32, "with -load: requests in flight per connection")
	flag.IntVar(&l.records, "batch-records", 1, "with -load: 256-byte messages per request")
	flag.Int64Var(&l.bandwidth, "bandwidth", 3e9, "with -load: bytes per second of each node's disk")
	flag.DurationVar(&l.duration, "duration", 40*time.Millisecond, "with -load: simulated time to measure")
	return l
}

// Simulate runs a load from the command line, and returns the exit code.
func Simulate(l *load, seed uint64, out io.Writer) int {
	if l.threads < 1 || l.threads > 64 || l.records < 1 || l.records > loadRecordsMax || l.partitions < 1 ||
		l.connections < l.Nodes || l.inFlight < 1 || l.bandwidth < 1 || l.duration <= 0 {
		fmt.Fprintf(out, "-load needs 1 to 64 -threads, 1 to %d -batch-records, a connection for each node, and positive values for its other flags\n", loadRecordsMax)
		return 2
	}
	counts, err := l.run(seed)
	if err != nil {
		fmt.Fprintf(out, "seed %d FAILED: %v\n", seed, err)
		return 1
	}
	counts.print(out)
	return 0
}
