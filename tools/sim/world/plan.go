package world

import (
	"math/rand/v2"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Plan is the run's configuration, chosen from the seed before the run starts.
type Plan struct {
	Shards, Reactors int

	Time        int64 // duration of the fault phase
	reorder     bool
	olderFrames bool // shards have a cache for older frames
	// Use few large batches and don't poison memory: bytes dominate the cost of a run.
	Light          bool
	DiskLatencyMax int64
	JobDelayMax    int64

	RequestSlots, ResponseSlots, MessageSlots, jobsMax int
	IngestBytes, LocalBytes, HoldBytes, CacheBytes     int64
	WindowBudget                                       int64
	SegmentBytes                                       int64
	FlushBytes                                         int64
	Credit                                             uint32 // of the links between nodes
	// The memtable size for scheduled messages, or 0 for the default.
	ScheduleBytes int64
	Kafka         bool // nodes have a Kafka port
	NoWorkers     bool // no request needs a worker thread's reads
	// Combined is set if the run has several workloads. None of them may then change a setting or lose
	// data in a way that the others cannot tolerate.
	Combined     bool
	SkipShutdown bool // the run ends without a clean stop, which saves time
	ClockUse     ClockUse
	Pressure     *Pressure // nil if memory is unlimited

	Ends       []string // ways in which processes end
	EndEvery   int64
	DiskFaults bool
	LongOutage bool // a disk may fail for minutes
	FullDisk   bool
	Flips      bool
	ClockJumps bool
	ClockWrong bool // at the first start
	Resets     bool
	Stalls     bool
}

// ClockUse is how a run's workloads depend on the wall clock. It limits the clock fault. The date fault
// has no limit, because a cluster corrects it.
type ClockUse int

const (
	ClocksIgnored ClockUse = iota
	// ClocksDelayJobs means that jobs wait for retries. Their delays follow the majority's time, so only
	// one node's clock is far off.
	ClocksDelayJobs
	// ClocksChecked means that the checks compare times, so no clock is far off.
	ClocksChecked
)

func newPlan(r *rand.Rand) Plan {
	p := Plan{
		Shards: 1 + r.IntN(3), Reactors: 1 + r.IntN(2), olderFrames: r.IntN(2) == 0,
		Time:           1e9 + r.Int64N(3e9),
		reorder:        r.IntN(2) == 0,
		DiskLatencyMax: []int64{20e3, 200e3, 3e6, 30e6}[r.IntN(4)],
		JobDelayMax:    []int64{50e3, 5e6, 200e6}[r.IntN(3)],
		IngestBytes:    4 << 20, LocalBytes: 16 << 20, HoldBytes: 16 << 20, CacheBytes: 1 << 20,
		WindowBudget: 32 << 20,
		SegmentBytes: []int64{256 << 10, 512 << 10, 4 << 20}[r.IntN(3)],
		FlushBytes:   []int64{4 << 10, 32 << 10, 256 << 10}[r.IntN(3)],
		EndEvery:     200e6 + r.Int64N(1500e6),
		Resets:       r.IntN(2) == 0,
		Stalls:       r.IntN(3) == 0,
	}
	p.Ends = [][]string{
		{"power"}, {"power", "kill"}, {"power", "kill", "stop", "shards"}, {"kill"},
		{"stop", "shards"}, {"power", "power", "twice", "stop"}, {"kill", "shards"}, nil,
	}[r.IntN(8)]
	switch r.IntN(4) {
	case 0: // small rings
		p.RequestSlots, p.ResponseSlots, p.MessageSlots = 1<<r.IntN(5), 1<<r.IntN(5), 1<<r.IntN(3)
	case 1: // little memory
		p.HoldBytes, p.CacheBytes, p.WindowBudget = 1<<20, 256<<10, 1<<20
	case 2: // few workers
		p.jobsMax = 1 + r.IntN(3)
	}
	switch r.IntN(6) {
	case 0:
		p.DiskFaults = true
	case 1:
		p.FullDisk = true
	case 2:
		p.ClockJumps = true
	}
	p.ClockWrong = r.IntN(4) == 0
	return p
}

// RetentionInterval is how often a node checks for expired records.
const RetentionInterval = 50 * time.Millisecond

// Config returns a node's configuration. Some values are below the minimum allowed for operators,
// to keep runs short.
func (p *Plan) Config(id core.NodeID) core.Config {
	c, faults := core.ParseConfig(nil, core.Machine{CPUs: 2, MemoryBytes: core.GiB})
	core.Assert(len(faults) == 0, "the defaults are a configuration")
	c.Broker.NodeID, c.Broker.Shards, c.Broker.Reactors = id, p.Shards, p.Reactors
	c.Memory.Limit = 128 * core.MiB
	c.Storage.JournalFileSize, c.Storage.JournalSize = core.MiB, 4*core.MiB
	c.Storage.SegmentSize = core.Size(p.SegmentBytes)
	c.Storage.MinFree = core.MiB
	c.Storage.FlushBytes = core.Size(p.FlushBytes)
	c.Storage.RetentionInterval = RetentionInterval
	c.Producer.MaxBatchBytes = 192 * core.KiB
	c.Network.WindowBytes = 256 * core.KiB
	c.Network.WindowRequests = 32
	c.Network.SendBufferMax = core.FrameBytesMax
	c.Network.HandshakeTimeout = 2 * time.Second
	c.Network.SlowReaderTimeout = 2 * time.Second
	c.Topics.QueueBackoff = core.Backoff{}
	c.Consumer.MaxFetchWait = 500 * time.Millisecond

	return c
}
