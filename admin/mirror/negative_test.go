package mirror

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// commitWithKafka sets a group's offset in partition 0 of the topic t.
func (s *fixture) commitWithKafka(group string, offset int64) {
	s.t.Helper()
	d, err := s.admin.DescribeTopic(s.ctx, "t")
	must(s.t, err)
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: d.ID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	response, err := request.RequestWith(s.ctx, s.kafkaClient())
	must(s.t, err)
	must(s.t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

// wantWithKafka checks that Kafka's protocol lists one offset for a group.
func (s *fixture) wantWithKafka(group string, want int64) {
	s.t.Helper()
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Groups = []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}
	response, err := request.RequestWith(s.ctx, s.kafkaClient())
	must(s.t, err)
	got := response.Groups[0].Topics
	must(s.t, processtest.Want(len(got) == 1 && got[0].Partitions[0].Offset == want, "group %s has the offsets %+v, want %d", group, got, want))
}

func TestNegativeCommitsAreCopied(t *testing.T) {
	source, destination := startMirrored(t)
	m := runMirror(source, destination, Options{})
	for _, offset := range []int64{-2, 1, -2, -1, 0, -1} {
		source.commitWithKafka("g", offset)
		m.awaitCheckpoint()
		m.awaitCheckpoint() // the offset must also stay
		destination.wantWithKafka("g", offset)
	}

	destination.commitWithKafka("g", 2) // the group has moved to the destination
	m.stop()
	source.commitWithKafka("last", -2)
	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	destination.wantWithKafka("g", 2)
	destination.wantWithKafka("last", -2)
}

func TestAPromotionKeepsANegativeCommitInAnEmptyPartition(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("t", 1)
	home.commitWithKafka("g", -1)
	runMirror(home, away, Options{}).awaitCheckpoint()
	away.force()
	away.wantWithKafka("g", -1)
}
