package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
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

func TestUnstableOffsetIsReportedForItsPartition(t *testing.T) {
	b := newTransactionBench(t)
	b.groups = func(o *mail.GroupOffsets) {
		if o.Op == mail.OffsetsFetchAll {
			o.Offsets = []mail.GroupOffset{{Topic: b.view.TopicByName("orders"), Offset: -1}}
		}
		if o.Stable {
			o.Offsets[0].Code = proto.CodeTransactionBusy
		}
	}
	for _, topics := range [][]kmsg.OffsetFetchRequestTopic{nil, {{Topic: "orders", Partitions: []int32{0}}}} {
		got := ask(b, &kmsg.OffsetFetchRequest{Version: 7, Group: "g", Topics: topics, RequireStable: true},
			kmsg.NewPtrOffsetFetchResponse())
		if got.ErrorCode != 0 || len(got.Topics) != 1 ||
			code(got.Topics[0].Partitions[0].ErrorCode) != codeUnstableOffsetCommit {
			t.Errorf("topics %v: got %+v, want UNSTABLE_OFFSET_COMMIT for the partition only", topics, got)
		}
	}
}
