package mirror

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Attribute bits of a batch from Kafka.
const (
	transactional = 0x10
	control       = 0x30
)

// kafkaBatch returns a batch as Kafka stores it. Each record's value is text.
func kafkaBatch(t testing.TB, base int64, records int, producer int64, attributes uint16, text string) proto.Batch {
	var builder proto.BatchBuilder
	for range records {
		must(t, builder.Append(&proto.Record{Timestamp: 1000, Value: []byte(text)}))
	}
	b, err := builder.Build()
	must(t, err)
	b.SetBaseOffset(base)
	b.SetProducer(producer, 0, 0)
	binary.BigEndian.PutUint16(b[21:], attributes)
	binary.BigEndian.PutUint32(b[17:], proto.CRC(b[21:]))
	return b
}

// layout describes batches as "base-last:records", and checks that the broker would accept them.
func layout(t *testing.T, batches []proto.Batch) string {
	var parts []string
	for _, b := range batches {
		must(t, proto.ValidateMirroredHeader(b, len(b)))
		must(t, b.ValidateCRC())
		parts = append(parts, fmt.Sprintf("%d-%d:%d", b.BaseOffset(), b.LastOffset(), b.Count()))
	}
	return strings.Join(parts, " ")
}

func TestOnlyCommittedRecordsAreCopied(t *testing.T) {
	data := slices.Concat(
		kafkaBatch(t, 0, 2, 7, transactional, "committed"),
		kafkaBatch(t, 2, 1, 7, control, ""),
		kafkaBatch(t, 3, 2, 7, transactional, "aborted"),
		kafkaBatch(t, 5, 1, 8, transactional, "committed"),
		kafkaBatch(t, 6, 1, 7, control, ""),
		kafkaBatch(t, 7, 1, 7, transactional, "committed"),
		kafkaBatch(t, 8, 1, 9, transactional, "aborted"),
		kafkaBatch(t, 9, 1, 9, control, ""),
		kafkaBatch(t, 10, 1, -1, 0, "cut off")[:40])
	batches, next, err := committedBatches(data,
		[]abortedTransaction{{ProducerID: 9, FirstOffset: 8}, {ProducerID: 7, FirstOffset: 3}})
	must(t, err)
	covering, err := cover(batches, 0, next)
	must(t, err)
	if got, want := layout(t, covering), "0-1:2 2-4:0 5-5:1 6-6:0 7-7:1 8-9:0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCoverStartsExactlyAtTheDestinationsEnd(t *testing.T) {
	const far = 2 * math.MaxInt32
	batches := []proto.Batch{kafkaBatch(t, 0, 3, -1, 0, "v"), kafkaBatch(t, 3, 4, -1, 0, "v"), kafkaBatch(t, 7+far, 1, -1, 0, "v")}
	covering, err := cover(batches, 5, 8+far)
	must(t, err)
	if got, want := layout(t, covering), "5-6:2 7-2147483653:0 2147483654-4294967300:0 4294967301-4294967301:1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestBadSourceBatchesAreExplained(t *testing.T) {
	for want, change := range map[string]func(proto.Batch){
		"offset 1 has format v1":             func(b proto.Batch) { b[magicAt] = 1 },
		"unknown format":                     func(b proto.Batch) { binary.BigEndian.PutUint32(b[8:], math.MaxUint32) },
		"offset 1 is corrupt":                func(b proto.Batch) { b[len(b)-1] ^= 1 },
		"invalid offsets (0 to 0)":           func(b proto.Batch) { b.SetBaseOffset(0) },
		"invalid offsets (1125899906842624 ": func(b proto.Batch) { b.SetBaseOffset(1 << 50) },
		"offset 1: batch at byte 27: base timestamp -2": func(b proto.Batch) {
			binary.BigEndian.PutUint64(b[27:], math.MaxUint64-1)
			binary.BigEndian.PutUint32(b[17:], proto.CRC(b[21:]))
		},
	} {
		bad := kafkaBatch(t, 1, 1, -1, 0, "v")
		change(bad)
		batches, next, err := committedBatches(slices.Concat(kafkaBatch(t, 0, 1, -1, 0, "v"), bad), nil)
		if len(batches) != 1 || next != 1 || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %d batches up to %d and the error %v, want the first batch and %q", len(batches), next, err, want)
		}
	}
}

func TestTailContradictsOnlyAChangedLog(t *testing.T) {
	end := &tail{empty: 5, next: 7}
	eachRecord(kafkaBatch(t, 3, 2, -1, 0, "v"), func(r *proto.Record) { end.records = append(end.records, fingerprintOf(r)) })
	for _, c := range []struct {
		name            string
		source          proto.Batch
		lossy, diverged bool
	}{
		{"the same records", kafkaBatch(t, 0, 5, -1, 0, "v"), false, false},
		{"compacted at the source", kafkaBatch(t, 7, 1, -1, 0, "w"), false, false},
		{"another record", kafkaBatch(t, 4, 1, -1, 0, "w"), true, true},
		{"a record in the final gap", kafkaBatch(t, 6, 1, -1, 0, "v"), false, true},
		{"a record that the destination may have removed", kafkaBatch(t, 6, 1, -1, 0, "v"), true, false},
	} {
		if err := end.compare([]proto.Batch{c.source}, c.lossy); (err != nil) != c.diverged {
			t.Errorf("%s: got %v, want diverged=%v", c.name, err, c.diverged)
		}
	}
}

// Whatever the source sends, the batches for the destination are consecutive.
func FuzzFetchedBatches(f *testing.F) {
	f.Add([]byte(slices.Concat(kafkaBatch(f, 3, 2, 7, transactional, "v"), kafkaBatch(f, 9, 1, 7, control, ""))), uint16(4))
	f.Fuzz(func(t *testing.T, data []byte, start uint16) {
		from := int64(start)
		batches, next, _ := committedBatches(slices.Clone(data), []abortedTransaction{{ProducerID: 8}})
		covering, err := cover(batches, from, next)
		for _, b := range covering {
			if b.BaseOffset() != from {
				t.Fatalf("a batch starts at %d, want %d", b.BaseOffset(), from)
			}
			from = b.NextOffset()
		}
		if err == nil && from != max(next, int64(start)) {
			t.Fatalf("the batches end at %d, want %d", from, next)
		}
	})
}
