package proto

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"testing"
)

// compactedBatch returns a batch at offset 1000 that spans 300 offsets, and has every third record.
func compactedBatch(t testing.TB, codec Codec) Batch {
	var builder BatchBuilder
	builder.Reset(codec)
	for i := range 300 {
		if err := builder.Append(&Record{Timestamp: int64(5000 - i), Key: fmt.Append(nil, i),
			Value: bytes.Repeat([]byte("v"), i), Headers: []Header{{Key: []byte("h")}}}); err != nil {
			t.Fatal(err)
		}
	}
	whole, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	whole.SetBaseOffset(1000)
	var filter BatchFilter
	b, _, err := filter.Append(nil, whole, 1<<20, func(r *Record) bool { return r.Offset%3 == 0 })
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// recordsBetween describes a batch's records with the offsets [base, next).
func recordsBetween(t testing.TB, b Batch, base, next int64) (records []string) {
	var it RecordIterator
	for it.Reset(b, 1<<20); it.Next(); {
		if r := it.Record(); r.Offset >= base && r.Offset < next {
			records = append(records, fmt.Sprint(*r))
		}
	}
	if err := it.Err(); err != nil {
		t.Fatal(err)
	}
	return records
}

func checkRange(t *testing.T, b, part Batch, base, next int64) {
	t.Helper()
	if part.BaseOffset() != base || part.NextOffset() != next {
		t.Fatalf("the part has the offsets [%d, %d), want [%d, %d)", part.BaseOffset(), part.NextOffset(), base, next)
	}
	for _, err := range []error{ValidateMirroredHeader(part, len(part)), part.ValidateCRC(), part.ValidateMirroredRecords()} {
		if err != nil {
			t.Fatalf("[%d, %d): %v", base, next, err)
		}
	}
	if got, want := recordsBetween(t, part, 0, math.MaxInt64), recordsBetween(t, b, base, next); !slices.Equal(got, want) {
		t.Fatalf("[%d, %d) has the records %v, want %v", base, next, got, want)
	}
}

func TestAppendRangeKeepsOffsetsAndContent(t *testing.T) {
	for _, codec := range []Codec{CodecNone, CodecGzip, CodecSnappy, CodecLZ4, CodecZstd} {
		b := compactedBatch(t, codec)
		for _, r := range [][2]int64{{1000, 1300}, {1001, 1300}, {1200, 1201}, {1201, 1203}, {1000, 1150}, {1299, 1300}} {
			part, err := b.AppendRange(nil, r[0], r[1], 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			checkRange(t, b, part, r[0], r[1])
		}
	}
}

func TestMakePlainKeepsRecordsAndAttributes(t *testing.T) {
	b := compactedBatch(t, CodecNone)
	want := recordsBetween(t, b, 0, math.MaxInt64)
	for _, marked := range []bool{false, true} {
		b.putProducer(7, 1, 20, marked)
		binary.BigEndian.PutUint16(b[batchAttributesAt:], attributeTransactional|attributeDeleteHorizon)
		b.setCRC(CRC(b.Records()))
		b.MakePlain()
		checkRange(t, b, b, 1000, 1300)
		if b.HasAttributes() != marked || !slices.Equal(recordsBetween(t, b, 0, math.MaxInt64), want) {
			t.Errorf("marked=%v: the attribute mark or the records have changed", marked)
		}
	}
}

func TestInvalidMirroredBatchesAreRejected(t *testing.T) {
	be := binary.BigEndian
	for name, change := range map[string]func(Batch){
		"a producer ID":             func(b Batch) { b.putProducer(7, 0, 0, false) },
		"the transactional bit":     func(b Batch) { be.PutUint16(b[batchAttributesAt:], attributeTransactional) },
		"the producer's attributes": func(b Batch) { be.PutUint16(b[batchAttributesAt:], attributeHasAttributes) },
		"a negative offset":         func(b Batch) { b.SetBaseOffset(-1) },
		"an overflowing offset":     func(b Batch) { b.SetBaseOffset(math.MaxInt64) },
		"an overflowing span":       func(b Batch) { be.PutUint32(b[batchLastOffsetDeltaAt:], math.MaxInt32) },
		"a record past its end":     func(b Batch) { be.PutUint32(b[batchLastOffsetDeltaAt:], 200) },
		"uncounted records":         func(b Batch) { be.PutUint32(b[batchCountAt:], 0) },
		"a low max timestamp":       func(b Batch) { be.PutUint64(b[batchMaxTimestampAt:], 1) },
		"a negative timestamp":      func(b Batch) { be.PutUint64(b[batchBaseTimestampAt:], 1) },
	} {
		b := compactedBatch(t, CodecNone)
		if change(b); ValidateMirroredHeader(b, len(b)) == nil && b.ValidateMirroredRecords() == nil {
			t.Errorf("a batch with %s is accepted", name)
		}
	}
}

// Every part of a valid mirrored batch is valid too.
func FuzzMirroredBatch(f *testing.F) {
	f.Add([]byte(compactedBatch(f, CodecNone)), uint32(7), uint32(90))
	f.Add(AppendEmptyBatch(nil, 5, 500, -1), uint32(0), uint32(1))
	f.Fuzz(func(t *testing.T, data []byte, skip, length uint32) {
		b := Batch(data)
		if ValidateMirroredHeader(data, len(data)) != nil || b.Codec() != CodecNone || b.ValidateMirroredRecords() != nil {
			return
		}
		base := b.BaseOffset() + int64(skip)%(b.NextOffset()-b.BaseOffset())
		next := min(base+1+int64(length), b.NextOffset())
		if base > math.MaxInt64/2 {
			return
		}
		part, err := b.AppendRange(nil, base, next, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		checkRange(t, b, part, base, next)
	})
}
