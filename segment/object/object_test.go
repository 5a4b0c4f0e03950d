package object_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/object"
)

const (
	partition core.PartitionID = 17
	cluster                    = "c1"
	epoch                      = 3
)

// batch returns a batch of one record whose timestamp is 1000 plus its offset.
func batch(t testing.TB, offset core.Offset, valueBytes int, producer core.ProducerID) []byte {
	var b proto.BatchBuilder
	b.Reset(proto.CodecNone)
	if err := b.Append(&proto.Record{Timestamp: 1000 + int64(offset), Value: make([]byte, valueBytes)}); err != nil {
		t.Fatal(err)
	}
	built, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	built.SetBaseOffset(int64(offset))
	built.SetProducer(int64(producer), 0, 0)
	return built
}

// frame returns a data frame of batches that have one offset each.
func frame(base core.Offset, batches ...[]byte) []byte {
	payload := slices.Concat(batches...)
	return formattest.FrameBytes(&format.FrameHeader{Kind: format.FrameData, Partition: partition,
		Index: core.Index(base + 1), Term: epoch, BaseOffset: base, Span: uint32(len(batches)),
		Bytes: uint32(len(payload)), PayloadCRC: proto.CRC(payload), AppendTime: 5000 + int64(base)}, payload)
}

// build makes an object of all of the frames, in buffers that don't end where frames do.
func build(t testing.TB, b object.Builder, frames []byte, filter aborted.Filter) (object.Entry, []byte) {
	b.Partition, b.Buffers = partition, [][]byte{make([]byte, object.HeaderBytes)}
	for len(frames) > 0 {
		var err error
		if frames, err = addFrames(&b, frames, filter); err != nil || b.Full {
			t.Fatalf("full: %v, error: %v", b.Full, err)
		}
		b.Buffers = append(b.Buffers, make([]byte, 333))
	}
	e, data := b.Finish(cluster, epoch, 0xabc)
	return e, slices.Concat(data...)
}

// addFrames verifies and adds consecutive frames. It returns those that didn't fit.
func addFrames(b *object.Builder, frames []byte, filter aborted.Filter) (rest []byte, err error) {
	for len(frames) > 0 {
		h, payload, err := format.ParseFrame(frames)
		if err != nil {
			return frames, fmt.Errorf("after index %d: %w", b.Last.Index, err)
		}
		if !b.Add(&h, payload, filter) {
			break
		}
		frames = frames[format.FrameHeaderBytes+len(payload):]
	}
	return frames, nil
}

func parse(t testing.TB, e object.Entry, data []byte) *object.Header {
	t.Helper()
	h, err := object.ParseHeader(data, partition, &e)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range h.Blocks {
		if err := b.Verify(data[b.Position:b.End], partition); err != nil {
			t.Fatal(err)
		}
	}
	return h
}

func TestAnObjectHoldsItsFramesInBlocks(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var frames []byte
	for offset := range core.Offset(60) {
		frames = append(frames, frame(100+offset, batch(t, 100+offset, random.IntN(1500), -1))...)
	}
	e, data := build(t, object.Builder{Base: 100, BlockBytes: 1200}, frames, nil)
	want := object.Entry{Cluster: cluster, Name: object.Name{Next: 160, Epoch: epoch, Nonce: 0xabc}, Base: 100,
		Size: int64(len(data)), RecordBytes: int64(len(frames)), MaxTimestamp: 1159, FirstAppendTime: 5100,
		LastAppendTime: 5159}
	if e != want || !bytes.Equal(data[object.HeaderBytes:], frames) {
		t.Fatalf("got %+v, want %+v and the same frames", e, want)
	}
	h := parse(t, e, data)
	for i, b := range h.Blocks {
		if b.Bytes() > 1200 && b.Next-b.Base > 1 || b.MaxTimestamp != 999+int64(b.Next) ||
			h.Find(b.Base) != i || h.Find(b.Next-1) != i {
			t.Errorf("block %d is %+v", i, b)
		}
	}
}

func TestABuilderStopsAtItsLimits(t *testing.T) {
	var frames []byte
	for offset := range core.Offset(object.BlocksMax + 5) {
		frames = append(frames, frame(offset, batch(t, offset, 10, -1))...)
	}
	size := len(frames) / (object.BlocksMax + 5)
	for _, c := range []struct{ blockBytes, dataBytes, want int }{
		{0, 3 * size, 3},
		{0, 1, 1}, // the first frame always fits
		{1, 0, object.BlocksMax},
	} {
		b := object.Builder{Partition: partition, BlockBytes: c.blockBytes, DataBytes: c.dataBytes,
			Buffers: [][]byte{make([]byte, 1<<20)}}
		rest, err := addFrames(&b, frames, nil)
		if err != nil || !b.Full || len(rest) != len(frames)-c.want*size || b.Last.Index != core.Index(c.want) {
			t.Errorf("%+v: took %d frames, full: %v, error: %v", c, b.Last.Index, b.Full, err)
		}
		e, data := b.Finish(cluster, epoch, 1)
		parse(t, e, data[0])
	}
}

func TestAnObjectHasNoAbortedBatches(t *testing.T) {
	const producer = core.TransactionalProducerMin
	var set format.RangeSet
	set.Add(format.AbortedRange{Producer: producer, First: 1, Next: 4})
	kept := [][]byte{batch(t, 0, 10, -1), batch(t, 2, 10, -1), batch(t, 4, 10, producer)}
	frames := slices.Concat(frame(0, kept[0], batch(t, 1, 10, producer), kept[1]),
		frame(3, batch(t, 3, 10, producer)), frame(4, kept[2]))
	e, data := build(t, object.Builder{BlockBytes: 1}, frames, aborted.Filter{&set})

	var got [][]byte
	var timestamps []int64
	for _, b := range parse(t, e, data).Blocks {
		got = append(got, data[b.Position+format.FrameHeaderBytes:b.End])
		timestamps = append(timestamps, b.MaxTimestamp)
	}
	if want := [][]byte{slices.Concat(kept[0], kept[1]), {}, kept[2]}; !reflect.DeepEqual(got, want) {
		t.Errorf("the payloads are %x, want %x", got, want)
	}
	if want := []int64{1002, format.TimestampNone, 1004}; !slices.Equal(timestamps, want) {
		t.Errorf("the timestamps are %v, want %v", timestamps, want)
	}
	h, payload, _ := format.ParseFrame(frames)
	if one := object.AppendFrame(nil, &h, payload, aborted.Filter{&set}); !bytes.HasPrefix(data[object.HeaderBytes:], one) {
		t.Error("AppendFrame and the builder disagree")
	}

	// Readers skip a block without a timestamp, so a block that has lost offsets needs one.
	e, _ = build(t, object.Builder{Base: 1}, frame(3, batch(t, 3, 10, producer)), aborted.Filter{&set})
	if e.Base != 1 || e.MaxTimestamp == format.TimestampNone {
		t.Errorf("an object that begins with lost offsets has the entry %+v", e)
	}
}

func TestEveryByteOfAnObjectIsVerified(t *testing.T) {
	e, data := sampleObject(t)
	blocks := parse(t, e, data).Blocks
	for i := range data {
		data[i] ^= 0x10
		_, err := object.ParseHeader(data, partition, &e)
		for _, b := range blocks {
			err = errors.Join(err, b.Verify(data[b.Position:b.End], partition))
		}
		if !errors.Is(err, object.ErrCorrupt) {
			t.Fatalf("with byte %d changed: %v", i, err)
		}
		data[i] ^= 0x10
	}
}

func TestAnObjectOrPageUnderAnotherKeyIsRejected(t *testing.T) {
	objectEntry, data := sampleObject(t)
	_, page := sampleManifest()
	for name, change := range map[string]func(*object.Entry, *core.PartitionID){
		"partition": func(_ *object.Entry, id *core.PartitionID) { *id++ },
		"nonce":     func(e *object.Entry, _ *core.PartitionID) { e.Nonce++ },
		"epoch":     func(e *object.Entry, _ *core.PartitionID) { e.Epoch++ },
		"next":      func(e *object.Entry, _ *core.PartitionID) { e.Next++ },
		"base":      func(e *object.Entry, _ *core.PartitionID) { e.Base++ },
	} {
		e, id := objectEntry, partition
		change(&e, &id)
		if _, err := object.ParseHeader(data, id, &e); !errors.Is(err, object.ErrForeign) {
			t.Errorf("an object with another %s: %v", name, err)
		}
		e, id = page.Entry, partition
		change(&e, &id)
		if _, err := object.ParsePage(page.Data, id, &e); !errors.Is(err, object.ErrForeign) {
			t.Errorf("a page with another %s: %v", name, err)
		}
	}
	b := parse(t, objectEntry, data).Blocks[0]
	if err := b.Verify(data[b.Position:b.End], partition+1); !errors.Is(err, object.ErrForeign) {
		t.Errorf("a block of another partition: %v", err)
	}
}

func TestOnlyExactKeysAreParsed(t *testing.T) {
	name, point := object.Name{Next: 12, Epoch: 3, Nonce: 0xff}, object.PointName{Epoch: 3, Index: 9, Nonce: 1 << 63}
	snapshot := object.MetadataName{Epoch: 7, Token: 0xab}
	for _, c := range []struct {
		key, want string
		parse     func(string) bool
	}{
		{object.DataKey(cluster, partition, name),
			"c1/partitions/00000000000000000017/data/00000000000000000012-00000000000000000003-00000000000000ff",
			func(key string) bool { n, ok := object.ParseDataKey(cluster, partition, key); return ok && n == name }},
		{object.PointKey(cluster, partition, point),
			"c1/partitions/00000000000000000017/point/00000000000000000003-00000000000000000009-8000000000000000",
			func(key string) bool { n, ok := object.ParsePointKey(cluster, partition, key); return ok && n == point }},
		{object.MetadataKey(cluster, snapshot), "c1/metadata/00000000000000000007-00000000000000ab",
			func(key string) bool { n, ok := object.ParseMetadataKey(cluster, key); return ok && n == snapshot }},
	} {
		if c.key != c.want || !c.parse(c.key) {
			t.Errorf("got %s, want %s, and it must parse", c.key, c.want)
		}
		for _, bad := range []string{"", c.key + ".tmp", c.key + "-0", "c2" + c.key[2:], "x/" + c.key, c.key[:len(c.key)-1]} {
			if c.parse(bad) {
				t.Errorf("%q was accepted", bad)
			}
		}
	}
	if id, ok := object.ParsePartitionKey(cluster, object.DataKey(cluster, partition, name)); !ok || id != partition {
		t.Errorf("got partition %d, %v", id, ok)
	}
	if _, ok := object.ParsePartitionKey(cluster, "c1/partitions/17/data/x"); ok || object.ValidCluster("../c1") {
		t.Error("a short partition ID or a path was accepted")
	}
}
