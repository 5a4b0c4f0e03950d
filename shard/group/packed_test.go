package group

import (
	"bytes"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzPacked(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte("\x00\x06orders\x00\x04paid\x00\x00\x10\x00\x00\x00\x00\x07\x00\x06order"))
	f.Add([]byte("\x00\x00\xff\xff\xff\xff\x00"))
	f.Add((&kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{"new", "paid", "orders", "paid"}, UserData: []byte("x"),
		OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "paid", Partitions: []int32{0, 9999}}}}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var table nameTable
		internNames(&table, []string{"orders", "paid"})
		if packed(b).valid(len(table.list)) {
			unpacker{b, table.list}.AppendTo(nil)
		}
		p := table.pack(b)
		if got := (unpacker{p, table.list}).bytes(); !bytes.Equal(got, b) || p.unpackedLen() != len(b) || !p.valid(2) {
			t.Fatalf("%x is unpacked as %x", b, got)
		}
		p = table.packSubscription(b)
		unpacked := unpacker{p, table.list}.bytes()
		want, wantRest := cutTopics(b)
		got, gotRest := cutTopics(unpacked)
		slices.SortFunc(want, bytes.Compare)
		slices.SortFunc(got, bytes.Compare)
		if len(unpacked) != len(b) || !slices.EqualFunc(got, want, bytes.Equal) || !bytes.Equal(gotRest, wantRest) {
			t.Fatalf("the subscription %x is unpacked as %x", b, unpacked)
		}
	})
}
