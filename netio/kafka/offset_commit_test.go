package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCommitWithoutAnyPermissionBlamesTheGroup(t *testing.T) {
	got := ask(newAdminBench(t), &kmsg.OffsetCommitRequest{Version: 7, Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}}, kmsg.NewPtrOffsetCommitResponse())
	if result := code(got.Topics[0].Partitions[0].ErrorCode); result != codeOf(errGroupNotAllowed) {
		t.Errorf("got error %d, want GROUP_AUTHORIZATION_FAILED", result)
	}
}
