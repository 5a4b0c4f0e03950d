package diskfault

import (
	"fmt"
	"hash/maphash"
	"runtime"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	bucket "github.com/pulsemq/pulsemq/segment/bucket/mem"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// operation is something that a node asks of its disk or of the bucket.
type operation struct {
	node    core.NodeID
	disk    mem.Op
	bucket  core.BucketOpKind // 0 for the disk
	key     string
	serving bool // the node has started
}

func (o operation) String() string {
	if o.bucket != 0 {
		return fmt.Sprintf("node %d: bucket %v %s", o.node, o.bucket, o.key)
	}
	return fmt.Sprintf("node %d: %v", o.node, o.disk)
}

func (o operation) changes() bool {
	return o.bucket == core.BucketPut || o.bucket == core.BucketDelete || o.bucket == 0 && o.disk.Changes()
}

func (o operation) readsDisk() bool { return o.disk.Kind == core.DiskRead }

// readsLog reports whether the operation reads a partition's files after startup.
func (o operation) readsLog() bool {
	return o.serving && o.readsDisk() && strings.HasPrefix(o.disk.Path, "topics/")
}

// notClose is for the patterns of several failures. One that begins with a close is like one that begins with
// the next operation.
func (o operation) notClose() bool { return o.disk.Kind != core.DiskClose }

func (o operation) sameDevice(other operation) bool {
	return o.bucket != 0 && other.bucket != 0 || o.bucket == 0 && other.bucket == 0 && o.node == other.node
}

func (o operation) retries(first operation) bool {
	return o.sameDevice(first) && o.bucket == first.bucket && o.disk.Kind == first.disk.Kind &&
		o.disk.Path == first.disk.Path && o.key == first.key
}

// readsBlockOf reports whether the operation reads the block in the middle of another read.
func (o operation) readsBlockOf(first operation) bool {
	middle := (first.disk.Start + first.disk.End) / 2
	return o.retries(first) && o.disk.Start <= middle && middle < o.disk.End
}

// pattern is a way in which an operation fails, alone or with later ones.
type pattern struct {
	name    string
	suits   func(operation) bool              // the operations with which it can begin
	follows func(later, first operation) bool // the later operations that fail too
	count   int                               // how many of those fail, unless lasts is set
	lasts   int64

	takesEffect bool // the operation runs, and then reports an error
	cutsPower   bool
	misreads    bool // the read succeeds, but returns wrong bytes
}

const outageTime, recheckTime = 60e9, 5e9

var patterns = []pattern{
	{name: "once", suits: func(operation) bool { return true }},
	{name: "retry", suits: operation.notClose, follows: operation.retries, count: 1},
	{name: "burst", suits: operation.notClose, follows: operation.sameDevice, count: 15},
	{name: "block", suits: operation.readsDisk, follows: operation.readsBlockOf, count: 2},
	{name: "outage", suits: operation.notClose, follows: operation.sameDevice, lasts: outageTime},
	// A node whose writes fail too soon exits, which hides what its readers would do.
	{name: "read-outage", suits: operation.readsDisk, lasts: outageTime,
		follows: func(later, first operation) bool { return later.sameDevice(first) && later.readsDisk() }},
	{name: "took-effect", suits: operation.changes, takesEffect: true},
	{name: "power-cut", suits: operation.changes, cutsPower: true},
	{name: "wrong-bytes", suits: operation.readsLog, lasts: 6e9, misreads: true,
		follows: func(later, first operation) bool { return later.sameDevice(first) && later.readsLog() }},
}

// fault is a pattern that begins with one of a scene's operations.
type fault struct {
	*pattern
	number int
	first  operation
}

func (f *fault) String() string { return fmt.Sprintf("%s:%d", f.name, f.number) }

// injector numbers the operations of a run, and makes some of them fail.
type injector struct {
	*world.World
	fault    *fault // nil in the run that lists the operations
	victims  []*world.Node
	watching bool
	seen     int

	hits       int
	busyUntil  int64 // when the last failure or power cut happened, or will happen
	listsMeta  bool
	listed     []listedOperation
	repeats    map[repeat]int
	stackSeeds maphash.Seed
}

type listedOperation struct {
	operation
	number int
}

// repeat identifies an operation together with the code that asks for it.
type repeat struct {
	operation
	stack uint64
}

// repeatsMax limits the cases for code that polls. It applies only to operations that change nothing.
const repeatsMax = 2

// attach intercepts a node's disk. Every exit of its process replaces that with a copy.
func (in *injector) attach(n *world.Node) {
	n.Files.Intercept(func(op mem.Op) *mem.Fault { return in.onDisk(n, op) })
}

func (in *injector) onDisk(n *world.Node, op mem.Op) *mem.Fault {
	if !slices.Contains(in.victims, n) || !in.fails(n, operation{node: n.ID, disk: op, serving: n.State == world.NodeUp}) {
		return nil
	}
	if in.fault.takesEffect {
		return &mem.Fault{Action: mem.FaultFailLate}
	}
	if in.fault.misreads {
		return &mem.Fault{Action: mem.FaultFlip, Bit: in.Random.Int64N(8 * max(op.End-op.Start, 1))}
	}
	return &mem.Fault{}
}

func (in *injector) onBucket(n *world.Node, op *core.BucketOp) (takesEffect bool, err error) {
	if !in.fails(n, operation{node: n.ID, bucket: op.Kind, key: op.Key}) {
		return false, nil
	}
	return in.fault.takesEffect, bucket.ErrTimeout
}

func (in *injector) fails(n *world.Node, op operation) bool {
	if !in.watching {
		return false
	}
	in.seen++
	switch f := in.fault; {
	case f == nil:
		in.list(n, op)
		return false
	case in.seen < f.number:
		return false
	case in.seen == f.number:
		in.begin(n, op)
	case f.follows == nil || !f.follows(op, f.first):
		return false
	case f.lasts > 0 && in.Clock.Elapsed >= in.busyUntil, f.lasts == 0 && in.hits > f.count:
		return false
	}
	in.hits++
	in.busyUntil = max(in.busyUntil, in.Clock.Elapsed)
	if in.Trace.Loud {
		fmt.Printf("%12.6fs FAULT %v\n", float64(in.Clock.Elapsed)/1e9, op)
	}
	return true
}

func (in *injector) begin(n *world.Node, op operation) {
	f := in.fault
	if op != f.first {
		in.Fail("the scene is not deterministic: its operation is now %v", op)
	}
	in.busyUntil = in.Clock.Elapsed + f.lasts
	if f.cutsPower {
		// The cut comes before the failure is handled, during that, or after a retry.
		wait := world.Pick[int64](in.World, 50e3, 1e6, 30e6, 1500e6)
		in.busyUntil += wait
		in.After(wait, func() { cutPower(n) })
	}
}

func (in *injector) list(n *world.Node, op operation) {
	if !in.listsMeta && n.Step == nil && !op.changes() && strings.HasPrefix(op.disk.Path, format.MetaDir) {
		return
	}
	if !op.changes() {
		var stack [32]uintptr
		runtime.Callers(0, stack[:])
		key := repeat{op, maphash.Comparable(in.stackSeeds, stack)}
		if in.repeats[key]++; in.repeats[key] > repeatsMax {
			return
		}
	}
	in.listed = append(in.listed, listedOperation{op, in.seen})
	if in.Trace.Loud {
		fmt.Printf("%12.6fs operation %d: %v\n", float64(in.Clock.Elapsed)/1e9, in.seen, op)
	}
}

// misreads reports whether the disk returns wrong bytes in this run. The broker must then report corruption.
func (in *injector) misreads() bool { return in.fault != nil && in.fault.misreads }

// mayReportCorruption reports whether the disk returns wrong bytes, or the broker has had no time to check them again.
func (in *injector) mayReportCorruption() bool {
	return in.misreads() && in.hits > 0 && in.Clock.Elapsed < in.busyUntil+recheckTime
}

// inOutage reports whether a lasting fault has begun and has not ended.
func (in *injector) inOutage() bool {
	return in.hits > 0 && in.fault.lasts > 0 && in.Clock.Elapsed < in.busyUntil
}

func cutPower(n *world.Node) {
	n.Boots++
	n.PowerCut()
}
