package backup

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

func TestOnlyReplayedJobsAreRestrictedToTheirGroup(t *testing.T) {
	group := pulsemq.Header{Key: proto.HeaderGroup, Value: []byte("billing")}
	reason := pulsemq.Header{Key: "mq-reason", Value: []byte("rejected")}
	id := pulsemq.Header{Key: proto.HeaderID, Value: []byte("invoice-17")}
	name, p := filepath.Join(t.TempDir(), "0"), &Partition{}
	w, err := newWriter(localFiles{}, name, p)
	if err != nil {
		t.Fatal(err)
	}
	for i, headers := range [][]pulsemq.Header{
		{id, group, reason}, {group}, {group, reason}, {id, group},
	} {
		r := pulsemq.Record{Offset: int64(i), Timestamp: time.UnixMilli(1), Headers: headers}
		if err := w.add(&r, false); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
	var active []bool
	err = readBatches(localFiles{}, name, p, func(b proto.Batch) error {
		for range b.Count() {
			active = append(active, b.HasAttributes())
		}
		return nil
	})
	if want := []bool{false, true, false, true}; err != nil || !slices.Equal(active, want) {
		t.Errorf("attributes are in effect for %v, want %v (error: %v)", active, want, err)
	}
}

func TestARestoreUsesTheCodecOfTheSource(t *testing.T) {
	record := proto.Record{Timestamp: 1, Key: []byte("k"), Value: make([]byte, 1000)}
	batchIn := func(codec proto.Codec) proto.Batch {
		var builder proto.BatchBuilder
		builder.Reset(codec)
		_ = builder.Append(&record)
		b, _ := builder.Build()
		return b
	}
	for want, sample := range map[proto.Codec][]byte{
		proto.CodecZstd: nil, // a backup of an earlier release
		proto.CodecNone: batchIn(proto.CodecNone),
		proto.CodecGzip: slices.Concat(batchIn(proto.CodecNone), batchIn(proto.CodecGzip), batchIn(proto.CodecNone)),
	} {
		var p Partition
		p.noteCodec(sample)
		if got, err := recode(batchIn(proto.CodecZstd), p.restoredCodec()); err != nil || !slices.Equal(got, batchIn(want)) {
			t.Errorf("got %x and %v, want the batch in codec %v", got, err, want)
		}
	}
}
