package main

import (
	"math/rand/v2"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// plan is the run's configuration, chosen from the seed before the run starts.
type plan struct {
	shards, reactors int
	topics           int
	producers        int
	consumers        int
	time             int64 // duration of the fault phase
	reorder          bool
	// Use few large batches and don't poison memory: bytes dominate the cost of a run.
	light          bool
	diskLatencyMax int64
	jobDelayMax    int64

	requestSlots, answerSlots, messageSlots, jobsMax int
	ingestBytes, localBytes, holdBytes, cacheBytes   int64
	windowBudget                                     int64
	segmentBytes                                     int64
	flushBytes                                       int64
	// The memtable size in a run that tests scheduled messages; otherwise 0.
	scheduleBytes int64
	jobs          bool // the run is a jobRun

	ends       []string // ways in which processes end
	endEvery   int64
	diskFaults bool
	fullDisk   bool
	flips      bool
	clockJumps bool
	clockWrong bool // at the first start
	resets     bool
	stalls     bool
}

func newPlan(r *rand.Rand) plan {
	p := plan{
		shards: 1 + r.IntN(3), reactors: 1 + r.IntN(2), topics: 1 + r.IntN(4),
		producers: 1 + r.IntN(5), consumers: 1 + r.IntN(4),
		time:           1e9 + r.Int64N(3e9),
		reorder:        r.IntN(2) == 0,
		diskLatencyMax: []int64{20e3, 200e3, 3e6, 30e6}[r.IntN(4)],
		jobDelayMax:    []int64{50e3, 5e6, 200e6}[r.IntN(3)],
		ingestBytes:    4 << 20, localBytes: 16 << 20, holdBytes: 16 << 20, cacheBytes: 1 << 20,
		windowBudget: 32 << 20,
		segmentBytes: []int64{256 << 10, 512 << 10, 4 << 20}[r.IntN(3)],
		flushBytes:   []int64{4 << 10, 32 << 10, 256 << 10}[r.IntN(3)],
		endEvery:     200e6 + r.Int64N(1500e6),
		resets:       r.IntN(2) == 0,
		stalls:       r.IntN(3) == 0,
	}
	p.ends = [][]string{
		{"power"}, {"power", "kill"}, {"power", "kill", "stop", "shards"}, {"kill"},
		{"stop", "shards"}, {"power", "power", "twice", "stop"}, {"kill", "shards"}, nil,
	}[r.IntN(8)]
	switch r.IntN(4) {
	case 0: // small rings
		p.requestSlots, p.answerSlots, p.messageSlots = 1<<r.IntN(5), 1<<r.IntN(5), 1<<r.IntN(3)
	case 1: // little memory
		p.holdBytes, p.cacheBytes, p.windowBudget = 1<<20, 256<<10, 1<<20
	case 2: // few workers
		p.jobsMax = 1 + r.IntN(3)
	}
	switch r.IntN(6) {
	case 0:
		p.diskFaults = true
	case 1:
		p.fullDisk = true
	case 2:
		p.clockJumps = true
	}
	p.clockWrong = r.IntN(4) == 0
	return p
}

// retentionInterval is how often a node checks for expired records.
const retentionInterval = 50 * time.Millisecond

// config returns a node's configuration. Some values are below the minimum allowed for operators,
// to keep runs short.
func (p *plan) config(id core.NodeID) core.Config {
	c, faults := core.ParseConfig(nil, core.Machine{CPUs: 2, MemoryBytes: core.GiB})
	core.Assert(len(faults) == 0, "the defaults are a configuration")
	c.Broker.NodeID, c.Broker.Shards, c.Broker.Reactors = id, p.shards, p.reactors
	c.Memory.Limit = 128 * core.MiB
	c.Storage.JournalFileSize, c.Storage.JournalSize = core.MiB, 4*core.MiB
	c.Storage.SegmentSize = core.Size(p.segmentBytes)
	c.Storage.MinFree = core.MiB
	c.Storage.FlushBytes = core.Size(p.flushBytes)
	c.Storage.RetentionInterval = retentionInterval
	c.Producer.MaxBatchBytes = 192 * core.KiB
	c.Network.WindowBytes = 256 * core.KiB
	c.Network.WindowRequests = 32
	c.Network.SendBufferMax = core.FrameBytesMax
	c.Network.HandshakeTimeout = 2 * time.Second
	c.Network.SlowReaderTimeout = 2 * time.Second
	c.Consumer.MaxFetchWait = 500 * time.Millisecond
	if p.jobs {
		c.Offsets.Retention = jobRetention
	}
	return c
}

// historyBytes gives half of the plans a cache for older frames.
func (p *plan) historyBytes() int64 { return int64(p.producers+p.consumers) % 2 * p.cacheBytes }
