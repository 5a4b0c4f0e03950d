package lookup

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"pgregory.net/rapid"
)

// TestTimeLookupAgainstList spreads records with timestamps in any order over
// batches, frames, two segment files and a tail in memory.
func TestTimeLookupAgainstList(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		files := formattest.NewDir()
		var all []int64 // timestamp of each offset
		var sources []Source
		next, index := core.Offset(0), core.Index(1)
		for part := range 3 {
			w := formattest.NewSegmentWriter(t,
				formattest.SegmentHeader(core.SegmentNumber(part+1), next, index))
			x := format.NewIndex(next, index)
			var tail []byte
			for range rapid.IntRange(0, 4).Draw(rt, "frames") {
				var payload []byte
				base := w.Next
				for range rapid.IntRange(1, 3).Draw(rt, "batches") {
					var records []proto.Record
					for range rapid.IntRange(1, 6).Draw(rt, "records") {
						at := int64(rapid.IntRange(0, 40).Draw(rt, "timestamp"))
						records = append(records, formattest.Record(at, "k",
							"some value some value"))
						all = append(all, at)
					}
					payload = append(payload, w.Batch(base,
						rapid.SampledFrom(formattest.EveryCodec).Draw(rt, "codec"), records...)...)
					base += core.Offset(len(records))
				}
				tail = append(tail, payload...)
				w.Write(0, func() { w.Frame(format.FrameData, uint32(base-w.Next), payload) })
				last := w.Positions[len(w.Positions)-1]
				x.Add(&last.Header, last.Position, format.PayloadMaxTimestamp(payload))
			}
			next, index = w.Next, w.Index+1
			if part == 2 {
				sources = append(sources, Source{Batches: tail})
				break
			}
			name := format.SegmentName(w.Header.BaseOffset, w.Header.Segment) + format.LogExtension
			files.Put(name, w.Bytes)
			sources = append(sources, Source{Path: name, Header: w.Header})
		}
		q := Query{Timestamp: int64(rapid.IntRange(0, 45).Draw(rt, "asked")),
			Max:   rapid.Bool().Draw(rt, "max"),
			First: core.Offset(rapid.IntRange(0, len(all)).Draw(rt, "first")),
			Limit: core.Offset(rapid.IntRange(0, len(all)+1).Draw(rt, "limit"))}
		want, found := core.Offset(0), false
		for offset, at := range all {
			if o := core.Offset(offset); o < q.First || o >= q.Limit {
				continue
			}
			if q.Max && (!found || at > all[want]) || !q.Max && !found && at >= q.Timestamp {
				want, found = core.Offset(offset), true
			}
		}
		ended := false
		l := &Job{Files: files, Query: q, Sources: sources,
			OnDone: func(*Job) { ended = true }}
		l.Run()
		l.Done()
		if l.Err != nil || l.Found != found || !ended {
			rt.Fatalf("%+v: found %v, want %v at %d: %v", q, l.Found, found, want, l.Err)
		}
		if found && (l.Hit.Offset != want || l.Hit.Timestamp != all[want] || l.Hit.Epoch != 1 ||
			l.Hit.Inexact) {
			rt.Fatalf("%+v: %+v, want offset %d", q, l.Hit, want)
		}
	})
}

func TestTimeLookupAppendTime(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(1, 0, 1))
	b := w.Batch(0, proto.CodecZstd, formattest.Record(1, "a", "b"),
		formattest.Record(900, "c", "d"))
	b.SetAppendTime(500)
	if hit, ok := Find(b, Query{Timestamp: 2, Limit: 2}); !ok || hit.Offset != 0 ||
		hit.Timestamp != 500 {
		t.Fatal(hit, ok)
	}
	if hit, ok := Find(b, Query{Timestamp: 501, Limit: 2}); ok {
		t.Fatal(hit)
	}
}

// For a batch that would decompress past the limit, the lookup returns the batch as a whole.
func TestTimeLookupBomb(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(1, 0, 1))
	before := w.Batch(0, proto.CodecNone, formattest.Record(5, "a", "b"))
	bomb := w.Batch(1, proto.CodecZstd, formattest.Record(5, "c", "d"),
		proto.Record{Timestamp: 9, Value: make([]byte, format.RecordBytesMax)})
	hit, ok := Find(append(before, bomb...), Query{Timestamp: 9, Limit: 3})
	if !ok || hit.Offset != 1 || !hit.Inexact {
		t.Fatal(hit, ok)
	}
}

// Find searches batches in memory. It decompresses them, so use it only on workers or for small log
// tails.
func Find(batches []byte, q Query) (Hit, bool) {
	j := Job{Query: q}
	j.batches(batches)
	return j.Hit, j.Found
}
