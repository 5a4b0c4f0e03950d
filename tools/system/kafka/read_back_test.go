package kafka

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// TestDifferences shows that Kafka passes the same scenarios, except for recreated-epochs.
func TestClientsReadBackWhatTheyWrote(t *testing.T) {
	t.Parallel()
	c, all := startComparedPulseMQ(t), scenarios{"recreated-epochs": recreatedTopicLooksTruncated}
	maps.Copy(all, readBackScenarios)
	maps.Copy(all, healthyReadBackScenarios)
	for name, steps := range all {
		t.Run(name, func(t *testing.T) { steps(newScenario(t, c, name)) })
	}
}

// Java and librdkafka consumers follow only a leader with a higher epoch, and ask it where their own epoch ended.
func recreatedTopicLooksTruncated(s *scenario) {
	s.create(s.name, 1, 1)
	s.reassign(s.name, 1)
	s.reassign(s.name, 2)
	s.sendBatch(0)
	old := s.partitions(s.name)[0].LeaderEpoch
	s.ask(`DeleteTopics {"TopicNames":["$Name"],"Topics":[{"Topic":"$Name"}]}`)
	s.awaitTopic(s.name, 0)
	s.create(s.name, 1, 3)
	s.admin = s.client()
	s.sendBatch(0, 0)
	s.await(func() error {
		epoch := s.partitions(s.name)[0].LeaderEpoch
		return process.Want(epoch > old, "the new topic is in epoch %d, want more than %d", epoch, old)
	})
	m := s.ask(`OffsetForLeaderEpoch {"Topics":[{"Topic":"$Name","Partitions":[{"CurrentLeaderEpoch":-1,"LeaderEpoch":%d}]}]}`, old)
	if end := m.(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0].EndOffset; end != 0 {
		s.Errorf("the deleted topic's epoch ends at offset %d, want 0", end)
	}
}
