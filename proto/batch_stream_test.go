package proto

import (
	"bytes"
	"errors"
	"testing"
)

func TestAStreamFiltersLikeABatchFilter(t *testing.T) {
	long := bytes.Repeat([]byte("0123456789"), 8000)
	records := []Record{{Key: []byte("k"), Value: long, Headers: []Header{{Key: []byte("h")}}},
		{Key: long}, {Value: long}, {Key: long[:9000], Value: []byte{}}}
	for codec := CodecGzip; codec.Valid(); codec++ {
		var builder BatchBuilder
		builder.Reset(codec)
		for i := range records {
			records[i].Timestamp = int64(100 + i)
			if err := builder.Append(&records[i]); err != nil {
				t.Fatal(err)
			}
		}
		batch, _ := builder.Build()
		s := BatchStream{Batch: batch, BufferBytesMax: 1 << 20, RecordBytesMax: 1 << 20}
		for subset := range 1 << len(records) {
			keep := func(r *Record) bool {
				if want := records[r.Offset]; !bytes.Equal(r.Key, want.Key) || (r.Key == nil) != (want.Key == nil) ||
					(r.Value == nil) != (want.Value == nil) {
					t.Errorf("%v: record %d has the wrong key or value", codec, r.Offset)
				}
				return subset>>r.Offset&1 != 0
			}
			want, wantCount, _ := new(BatchFilter).Append(nil, batch, 1<<20, keep)
			got, count, err := s.Filter([]byte("x"), keep)
			if err != nil || count != wantCount || !bytes.Equal(unpacked(t, got[1:]), unpacked(t, want)) {
				t.Errorf("%v, subset %b: got %d records and %v, want the filter's %d", codec, subset, count, err, wantCount)
			}
		}
		for _, c := range []struct {
			BatchStream
			want Code
		}{
			{BatchStream{batch, 16 << 10, 1 << 20}, CodeBatchTooLarge},
			{BatchStream{batch, 1 << 20, 100_000}, CodeCorruptBatch},
			{BatchStream{batch[:len(batch)-20], 1 << 20, 1 << 20}, CodeCorruptBatch},
		} {
			if err := c.Each(func(*Record) {}); !errors.Is(err, c.want) {
				t.Errorf("%v: got %v, want %v", codec, err, c.want)
			}
		}
	}
}

// unpacked returns the checksummed part of a batch, with its records decompressed.
func unpacked(t *testing.T, b Batch) []byte {
	out, err := Decompress(bytes.Clone(b[batchAttributesAt:BatchHeaderBytes]), b.Codec(), b.Records(), 1<<20)
	if err = errors.Join(err, b.ValidateCRC()); err != nil {
		t.Fatal(err)
	}
	return out
}
