package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestCommitWithoutAnyPermissionBlamesTheGroup(t *testing.T) {
	got := ask(newAdminBench(t), &kmsg.OffsetCommitRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}}, kmsg.NewPtrOffsetCommitResponse())
	if result := code(got.Topics[0].Partitions[0].ErrorCode); result != codeOf(errGroupNotAllowed) {
		t.Errorf("got error %d, want GROUP_AUTHORIZATION_FAILED", result)
	}
}

func TestNegativeCommitsAreStoredOneLower(t *testing.T) {
	b, stored := newTransactionBench(t), int64(0)
	b.groups = func(o *mail.GroupOffsets) { stored = o.Offsets[0].Offset }
	ask(b, &kmsg.OffsetCommitRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: -2}}}}}, kmsg.NewPtrOffsetCommitResponse())
	if stored != -3 {
		t.Errorf("a commit of -2 is stored as %d, want -3", stored)
	}
}
