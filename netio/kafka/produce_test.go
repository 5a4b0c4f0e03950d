package kafka

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// Small batches share a slab and large ones get their own. Both are repaired.
func TestMaxTimestampIsRepaired(t *testing.T) {
	for _, size := range []int{1, 100 << 10} {
		want := proto.Batch(testBatch(t, string(make([]byte, size))))
		for _, header := range []int64{-1, want.MaxTimestamp() - 1, want.MaxTimestamp() + 1} {
			b, sent := newBench(t), proto.Batch(bytes.Clone(want))
			sent.SetMaxTimestamp(header)
			got := codeOfPart(ask(b, produce(7, acksAll, sent, 0), kmsg.NewPtrProduceResponse()))
			if got != codeNone || !bytes.Equal(b.logs[16][0], want) || !b.seen[0].RepairTime {
				t.Errorf("%d bytes with max timestamp %d: error %d, or stored unrepaired", size,
					header, got)
			}
		}
	}
}
