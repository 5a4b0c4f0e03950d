package lookup

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Hit is the result of a lookup by timestamp.
type Hit struct {
	Offset    core.Offset
	Timestamp int64
	Epoch     core.LeaderEpoch // of the record's batch
	// Inexact is set if the batch could not be decoded because it is corrupt or too large. Offset
	// is then the batch's first offset, so a reader may see extra records but misses none.
	Inexact bool
}

// Query describes a lookup.
type Query struct {
	// Timestamp selects the first record, by offset, with at least this timestamp. Max selects the
	// record with the greatest timestamp instead. As in Kafka, the lowest offset wins a tie.
	Timestamp int64
	Max       bool
	// Only records in [First, Limit) are searched: from the log start to the end of the readable
	// records.
	First, Limit core.Offset
	// Aborted hides batches from the search. Nothing may modify its sets while a job runs.
	Aborted aborted.Filter
}

// Source is a part of a log to search in offset order: either a copy of complete record batches, or
// a range of a segment file.
type Source struct {
	// Batches are copies from memory that the job owns.
	Batches []byte
	// Path is a segment file to read from a frame boundary up to End (0 means the end of the file).
	// Header is the file's header.
	Path   string
	Header format.FileHeader
	From   format.SealedPoint
	End    int64
	// IndexLimit is the first index to ignore in the file, or 0 for no limit.
	IndexLimit core.Index
	// Next is the offset after the last record that the range should have.
	Next core.Offset
}

// Job is the worker job for a lookup by timestamp.
type Job struct {
	Files   core.FS
	Query   Query
	Sources []Source
	// Decompress is the memory for decompressing a batch. If it has no room, the hit is inexact.
	Decompress *memory.Shared
	// OnDone is called on the shard with Found, Hit and Err set.
	OnDone func(*Job)

	Found bool // meaningless if Err is set
	Hit   Hit
	Err   error

	done bool // nothing that follows can change the answer
	it   proto.RecordIterator
}

// Awaited tells the worker pool that a request waits for the job.
func (*Job) Awaited() bool { return true }

// Run searches the sources.
func (l *Job) Run() {
	l.Found, l.done = false, false
	var s format.Scanner
	for i := range l.Sources {
		source := &l.Sources[i]
		if source.Path == "" {
			l.batches(source.Batches)
		} else {
			l.Err = l.file(&s, source)
		}
		if l.done || l.Err != nil {
			break
		}
	}
}

// Done calls OnDone.
func (l *Job) Done() { l.OnDone(l) }

func (l *Job) file(s *format.Scanner, source *Source) error {
	f, size, err := format.OpenSized(l.Files, source.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if source.End > 0 {
		size = min(size, source.End)
	}
	if err := s.Open(f, size, &source.Header); err != nil {
		return err
	}
	s.IndexLimit = source.IndexLimit
	if source.From.Position > 0 {
		s.Seek(source.From)
	}
	next := max(source.From.NextOffset, source.Header.BaseOffset)
	err = s.Scan(func(h *format.FrameHeader, payload []byte) error {
		if !format.FrameIndexed(h.Kind) {
			return nil
		}
		if len(s.Holes) > 0 {
			l.gap(next, h.BaseOffset)
		}
		if next = h.Next(); h.Kind == format.FrameData {
			l.batches(payload)
		}
		if l.done {
			return format.ErrStopScan
		}
		return nil
	})
	if err == nil && !l.done {
		l.gap(next, source.Next)
	}
	return err
}

// gap ends a search by timestamp at the offsets [first, next), which the scan has missed. They may have the result,
// and may be intact, so a reader must not start after them.
func (l *Job) gap(first, next core.Offset) {
	q := &l.Query
	if first = max(first, q.First); first < min(next, q.Limit) && !q.Max {
		l.Hit = Hit{Offset: first, Timestamp: q.Timestamp, Epoch: -1, Inexact: true}
		l.Found, l.done = true, true
	}
}

func (l *Job) batches(b []byte) {
	for len(b) > 0 && !l.done {
		batch, rest, err := proto.NextBatch(b)
		if err != nil {
			return // corrupt; the frame's checksum matched, so it was stored this way
		}
		l.batch(batch)
		b = rest
	}
}

// batch decodes a batch only if its header shows that it may contain the result.
func (l *Job) batch(b proto.Batch) {
	q := &l.Query
	if core.Offset(b.BaseOffset()) >= q.Limit {
		l.done = true
		return
	}
	if b.Count() == 0 || core.Offset(b.NextOffset()) <= q.First || q.Aborted.Hides(b) {
		return
	}
	if q.Max && l.Found && b.MaxTimestamp() <= l.Hit.Timestamp ||
		!q.Max && b.MaxTimestamp() < q.Timestamp {
		return
	}
	err := format.WithinBudget(l.Decompress, b, func(bytesMax int) error { return l.records(b, bytesMax) },
		func() { l.it = proto.RecordIterator{} })
	if err != nil && !(q.Max && l.Found && l.Hit.Timestamp >= b.MaxTimestamp()) {
		l.take(b, max(core.Offset(b.BaseOffset()), q.First), b.MaxTimestamp(), true)
		l.done = !q.Max
	}
}

// records searches a batch's records.
func (l *Job) records(b proto.Batch, bytesMax int) error {
	q := &l.Query
	err := l.it.Reset(b, bytesMax)
	for err == nil && l.it.Next() {
		r := l.it.Record()
		if offset := core.Offset(r.Offset); offset < q.First {
			continue
		} else if offset >= q.Limit {
			l.done = true
			return nil
		}
		switch {
		case q.Max && (!l.Found || r.Timestamp > l.Hit.Timestamp):
			l.take(b, core.Offset(r.Offset), r.Timestamp, false)
		case !q.Max && r.Timestamp >= q.Timestamp:
			l.take(b, core.Offset(r.Offset), r.Timestamp, false)
			l.done = true
			return nil
		}
	}
	if err == nil {
		err = l.it.Err()
	}
	return err
}

func (l *Job) take(b proto.Batch, offset core.Offset, timestamp int64, inexact bool) {
	l.Found = true
	l.Hit = Hit{Offset: offset, Timestamp: timestamp, Epoch: core.LeaderEpoch(b.LeaderEpoch()),
		Inexact: inexact}
}
