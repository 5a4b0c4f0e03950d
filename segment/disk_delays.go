package segment

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// DiskDelays are the mean durations of a store's disk operations. A field is 0 if there were none.
type DiskDelays struct {
	Sync, Probe time.Duration
	Read        time.Duration // includes the wait for the disk scheduler
	Bytes       uint64        // read and written
}

// stopwatch averages the durations of operations that run one at a time.
type stopwatch struct {
	running           bool
	began, sum, count int64
	latest            int64
}

func (w *stopwatch) start(now int64) { w.running, w.began = true, now }

func (w *stopwatch) stop(now int64) {
	w.latest = max(1, now-w.began)
	w.running, w.sum, w.count = false, w.sum+w.latest, w.count+1
}

// take returns the mean since the last call. An operation that is still running counts with its age.
func (w *stopwatch) take(now int64) time.Duration {
	sum, count := w.sum, w.count
	if w.sum, w.count = 0, 0; w.running {
		sum, count = sum+now-w.began, count+1
	}
	return time.Duration(sum / max(1, count))
}

// diskTimes collects the next DiskDelays, and the progress that diskMonitor checks.
type diskTimes struct {
	commits, reads, probes stopwatch
	// segmentSync is the fastest fsync of a segment. The others may have waited for the disk scheduler.
	segmentSync time.Duration
	bytes       uint64 // the total at the last TakeDiskDelays

	// The monotonic times at which a frame was last written or became durable, and at which a write that
	// bypassed the journal last completed.
	storedAt, storedDirectlyAt int64
}

func (t *diskTimes) synced(journal bool, began, now int64) {
	if took := time.Duration(now - began); journal {
		t.commits.stop(now)
	} else if t.segmentSync == 0 || took < t.segmentSync {
		t.segmentSync = took
	}
}

// TakeDiskDelays returns the delays since the last call.
func (s *Store) TakeDiskDelays(now int64) DiskDelays {
	t, n := &s.times, &s.stats
	total := n.JournalBytes + n.SegmentBytes + n.ReadBytes + n.CopiedBytes + n.CompactRead + n.CompactWritten
	d := DiskDelays{Sync: cmp.Or(t.commits.take(now), t.segmentSync), Read: t.reads.take(now),
		Probe: t.probes.take(now), Bytes: total - t.bytes}
	d.Read = max(d.Read, time.Duration(t.reads.latest)) // earlier, fast reads must not hide a change
	t.segmentSync, t.reads.latest, t.bytes = 0, 0, total
	return d
}

// readProbe opens a file that always exists, reads its first page and closes it.
type readProbe struct {
	*reads
	op     core.DiskOp
	file   core.FileID // stays open for the next probe if the disk queue was full
	buffer *core.Slab
	busy   bool
}

// ProbeRead times a small read for DiskDelays.Probe, unless one is in progress.
func (s *Store) ProbeRead() {
	p := &s.probe
	switch p.reads = &s.reads; {
	case p.busy || s.stopping:
	case p.file == 0:
		p.submit(core.DiskOp{Kind: core.DiskOpen, Path: format.IdentityPath})
	default:
		p.read()
	}
}

func (p *readProbe) submit(op core.DiskOp) {
	p.op, p.op.Owner = op, p
	p.busy = p.ports.Disk.Submit(&p.op)
}

func (p *readProbe) read() {
	if p.buffer = p.slab(core.DiskAlignment); p.buffer == nil {
		return
	}
	if p.submit(core.DiskOp{Kind: core.DiskRead, File: p.file, Buf: p.buffer.Bytes[:core.DiskAlignment]}); p.busy {
		p.times.probes.start(p.ports.Clock.Monotonic())
	} else {
		p.buffer.Release()
	}
}

// Complete starts the probe's next step. Errors are left to the operations that need the disk.
func (p *readProbe) Complete(op *core.DiskOp) {
	switch p.busy = false; {
	case op.Kind == core.DiskOpen && op.Err == nil:
		p.file = op.File
		p.read()
	case op.Kind == core.DiskRead:
		p.times.probes.stop(p.ports.Clock.Monotonic())
		p.buffer.Release()
		p.submit(core.DiskOp{Kind: core.DiskClose, File: p.file})
	case op.Kind == core.DiskClose:
		p.file = 0
	}
}
