package mirror

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The consumer reaches its partition's first message only while the demotion waits for it.
func TestADemotionWaitsForAConsumersFirstCommitBeforeItHoldsTheGroup(t *testing.T) {
	s := startFixture(t)
	s.create("jobs", 1)
	consumer := s.join("busy", "jobs")
	s.produce("jobs", 0, "first")
	_, err := s.tryDemote(Options{}, DemoteOptions{Waiting: func([]Obstacle) {
		if s.setting("jobs", keyHeld) != "" {
			consumer.LeaveGroup()
		} else {
			must(t, consumer.CommitRecords(s.ctx, &kgo.Record{Topic: "jobs", LeaderEpoch: -1}))
		}
	}})
	must(t, err)
	if got, _ := s.committed("busy", "jobs"); got != 1 {
		t.Errorf("the group was stopped at offset %d, want 1", got)
	}
}

func TestAPromotionNamesThePartitionsThatAGroupMaySkip(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 3)
	home.produce("jobs", 1, "not reached")
	home.commit("stopped", "jobs", 0)
	runMirror(home, away, Options{}).awaitCheckpoint()
	away.startKafkaConsumer(kgo.ConsumerGroup("stopped"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	_, err := home.tryDemote(Options{}, DemoteOptions{})
	must(t, err)
	m := newMirror(home, away, Options{})
	_, err = m.Promote(home.ctx, promptly(nil))
	if must(t, err); !strings.Contains(m.logged(), "group=stopped topic=jobs partitions=[1]") {
		t.Error("the promotion did not warn about the partition")
	}
}
