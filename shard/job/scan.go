package job

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// scanBytesMax is how much of a log one request searches.
	scanBytesMax = 512 << 10
	// scansMax limits a shard's scans in progress. Further requests are rejected.
	scansMax = 16
)

var errBusy = port.Overloaded("too many job lookups are in progress")

// Shard holds what a shard's lookups share. The zero value is ready to use.
type Shard struct{ scans int }

// Idle reports whether no scan is in progress.
func (s *Shard) Idle() bool { return s.scans == 0 }

// scan reads batches and searches their records.
type scan struct {
	*lookup
	read  segment.Read
	match func(proto.Batch, *proto.Record) bool // runs on a worker goroutine, so it must not touch the shard
	done  func(found bool, next core.Offset)
	found bool
}

// scan passes records to match until it returns true, and then calls done. If the read fails, it
// responds with the error instead. The first batch may begin before from.
func (l *lookup) scan(from core.Offset, bytesMax int, match func(proto.Batch, *proto.Record) bool,
	done func(found bool, next core.Offset)) *proto.Error {
	if l.shard.scans == scansMax {
		return errBusy
	}
	l.shard.scans++
	s := &scan{lookup: l, match: match, done: done}
	s.read.Offset, s.read.Limit, s.read.BytesMax = from, l.StableOffset(), bytesMax
	s.read.Owner, s.read.Internal = s, true
	l.Read(&s.read)
	return nil
}

// ReadDone hands the batches to a worker.
func (s *scan) ReadDone(r *segment.Read) {
	s.ChargeRead(r.Bytes)
	if r.Err != nil {
		s.end(s.ReadError(r))
	} else if !s.Shard.Ports.Workers.Submit(s) {
		s.end(errBusy)
	}
}

// Run searches the batches. It skips the rest of a batch that can't be decoded.
func (s *scan) Run() {
	var records proto.RecordIterator
	for batch := range expiry.Batches(&s.read) {
		for err := records.Reset(batch, core.DecompressedBytesMax); err == nil && records.Next(); {
			if s.found = s.match(batch, records.Record()); s.found {
				return
			}
		}
	}
}

// Done is called on the shard after Run.
func (s *scan) Done() { s.end(s.CheckServable(-1)) }

func (s *scan) end(err *proto.Error) {
	next := s.read.Next
	s.read.Release()
	s.shard.scans--
	if err != nil {
		s.Shard.Reject(&s.request, err)
	} else {
		s.done(s.found, next)
	}
}
