package mirror

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// The group has an offset only in partition 0. Partition 1 has a message from before its start, and partition 2 is empty.
func TestAForcedPromotionStartsWaitingConsumersBeforeTheProducers(t *testing.T) {
	for _, occasion := range []string{"failover", "canceled switch"} {
		t.Run(occasion, func(t *testing.T) {
			home := startFixture(t)
			home.create("jobs", 3)
			home.produce("jobs", 0, "done")
			home.produce("jobs", 1, "old")
			home.commit("latest", "jobs", 1)
			promoted := home
			if occasion == "failover" {
				promoted = startFixture(t)
				running := runMirror(home, promoted, Options{HoldGroups: true})
				running.awaitCheckpoint()
				running.stop() // a mirror that can still reach an active source holds the group again (endRelease)
			} else {
				_, err := home.tryDemote(Options{}, DemoteOptions{})
				must(t, err)
			}
			waiting := promoted.startKafkaConsumer(kgo.ConsumerGroup("latest"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
			m := newMirror(home, promoted, Options{})
			_, err := m.Force(promoted.ctx, true, processtest.Patience)
			if must(t, err); !strings.Contains(m.logged(), "groups that lack an offset") {
				t.Error("the promotion did not wait for the consumer")
			}
			promoted.produce("jobs", 1, "first")
			promoted.produce("jobs", 2, "second")
			waiting.await(t, "latest", "first", "second")
		})
	}
}
