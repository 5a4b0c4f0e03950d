package format_test

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

var (
	testProducer = core.TransactionalProducer(3, 9)
	testIntent   = core.IntentID{Producer: core.Producer{ID: testProducer, Epoch: 2}, Term: 1, Index: 44, Position: 7}
	testMarkers  = []format.Marker{
		{Stable: 98, GapStart: 90, Intents: []core.IntentID{testIntent},
			Aborted: []format.AbortedRange{{Producer: testProducer, First: 90, Next: 95}}},
		{Commit: true, Stable: 100, GapStart: 100, Intents: []core.IntentID{testIntent, testIntent}},
		{Stable: 102, GapStart: 101, Intents: []core.IntentID{testIntent},
			Aborted: []format.AbortedRange{{Producer: testProducer, First: 101, Next: 102}}},
	}
)

// vectorMarkers returns the contents of segment-markers.hex and index-markers.hex.
func vectorMarkers(t *testing.T) (*formattest.SegmentWriter, *format.Index) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(4, 100, 50))
	w.Write(49, func() {
		w.Frame(format.FrameMarker, 0, testMarkers[0].Append(nil))
		w.Frame(format.FrameMarker, 0, testMarkers[1].Append(nil))
		w.Records(formattest.Record(1, "a", "1"), formattest.Record(2, "b", "2"))
		w.Index++ // a lost entry
		w.Frame(format.FrameMarker, 0, testMarkers[2].Append(nil))
	})
	var s format.Scanner
	x := format.NewIndex(0, 1)
	if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), nil); err != nil {
		t.Fatal(err)
	}
	if err := format.RebuildIndex(&s, x); err != nil {
		t.Fatal(err)
	}
	return w, x
}

func checkMarkerVectors(t *testing.T, segment, index []byte) {
	var s format.Scanner
	if err := s.Open(bytes.NewReader(segment), int64(len(segment)), nil); err != nil {
		t.Fatal(err)
	}
	var markers []format.Marker
	_ = s.Scan(func(*format.FrameHeader, []byte) error {
		var m format.Marker
		if s.Frame.Kind == format.FrameMarker && m.Parse(s.Payload) == nil {
			markers = append(markers, m)
		}
		return nil
	})
	if !reflect.DeepEqual(markers, testMarkers) {
		t.Errorf("the segment's markers are %+v, want %+v", markers, testMarkers)
	}
	_, x, err := format.ParseIndexFile(index)
	if err != nil {
		t.Fatal(err)
	}
	if m := &x.Markers; m.Stable != 102 || m.Unknown != (format.OffsetRange{First: 100, Next: 102}) ||
		!slices.Equal(m.Aborted.Ranges(), slices.Concat(testMarkers[0].Aborted, testMarkers[2].Aborted)) {
		t.Errorf("the index's markers are %+v", m)
	}
}

func FuzzMarker(f *testing.F) {
	for _, m := range testMarkers {
		f.Add(m.Append(nil))
		f.Add(m.Append(nil)[:30])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var m format.Marker
		var summary format.Markers
		summary.Add(&format.FrameHeader{BaseOffset: 7}, b)
		switch err := m.Parse(b); {
		case err != nil && summary.Unknown.Next != 7:
			t.Fatal("a malformed marker does not count as lost")
		case err == nil && !bytes.Equal(m.Append(nil), b):
			t.Fatal("the marker encodes to different bytes")
		case !slices.Equal(summary.Aborted.Ranges(), m.Aborted) ||
			format.CountAborted(format.FrameMarker, b) != len(m.Aborted):
			t.Fatal("the index would get different ranges than the marker has")
		}
	})
}

func TestRangeSetAgreesWithAList(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 1))
		var set format.RangeSet
		var added []format.AbortedRange
		for range 100 {
			first := core.Offset(random.IntN(200))
			r := format.AbortedRange{Producer: core.ProducerID(random.IntN(3)), First: first,
				Next: first + 1 + core.Offset(random.IntN(20))}
			added = append(added, r)
			if set.Add(r); set.Len() > 10 && seed%2 == 0 {
				set.RemoveOldest()
			}
			kept := added[len(added)-set.Len():]
			for offset := range core.Offset(220) {
				covers := func(k format.AbortedRange) bool { return k.First <= offset && offset < k.Next }
				own := func(k format.AbortedRange) bool { return k.Producer == r.Producer && covers(k) }
				// A removed range may still be reported, because its batches are still aborted.
				if got := set.Hides(r.Producer, offset); got != slices.ContainsFunc(kept, own) &&
					got != slices.ContainsFunc(added, own) {
					t.Fatalf("seed %d: Hides(%d, %d) is %t with %v", seed, r.Producer, offset, got, kept)
				}
				if got := set.Overlaps(offset, offset+1); got != slices.ContainsFunc(kept, covers) &&
					got != slices.ContainsFunc(added, covers) {
					t.Fatalf("seed %d: Overlaps at %d is %t with %v", seed, offset, got, kept)
				}
			}
		}
	}
}

func TestTheRunsOfACommitMarkerAreNotAborted(t *testing.T) {
	m := format.Marker{Commit: true}
	m.AddRun(format.AbortedRange{Producer: testProducer, First: 3, Next: 5})
	payload := m.Append(nil)
	var parsed format.Marker
	if err := parsed.Parse(payload); err != nil || !slices.Equal(parsed.Committed, m.Runs()) ||
		len(parsed.Aborted)+format.CountAborted(format.FrameMarker, payload) > 0 {
		t.Errorf("the marker %+v is parsed as %+v: %v", m, parsed, err)
	}
}
