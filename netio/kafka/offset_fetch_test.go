package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node with old metadata could ask a deposed leader which partitions have offsets.
func TestFetchingAllOffsetsNeedsCurrentMetadata(t *testing.T) {
	// With current metadata, the request gets as far as looking for the coordinator.
	for epoch, want := range map[uint64]code{0: codeNotCoordinator, 1: codeCoordinatorLoading} {
		b := newBench(t)
		b.epoch = epoch
		got := ask(b, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"}, kmsg.NewPtrOffsetFetchResponse())
		if code(got.ErrorCode) != want {
			t.Errorf("the view is %d epochs behind: error %d, want %d", epoch, got.ErrorCode, want)
		}
	}
}
