package defaults

import (
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestALowerDefaultRetentionSparesExistingTopics(t *testing.T) {
	t.Parallel()
	n := processtest.Start(t, "retention.ms=30d")
	restart := func(settings ...string) {
		n.Crash()
		n.Start(settings...)
		n.AwaitLog("a retention default was lowered")
	}
	processtest.Pulsectl(t, n.Clients).Run("topic create first --partitions 1")
	restart("retention.ms=2d")
	processtest.Pulsectl(t, n.Clients).Run("topic create second --partitions 1")

	peers, err := process.FreeAddress()
	processtest.Must(t, err)
	restart("retention.ms=1h", "cluster.listen="+peers) // the broker becomes a cluster
	processtest.Pulsectl(t, n.Clients).Run("topic create third --partitions 1")
	for topic, want := range map[string]string{"first": "30d", "second": "2d", "third": "1h"} {
		described, err := n.Connect().Admin().DescribeTopic(t.Context(), topic)
		processtest.Must(t, err)
		for _, c := range described.Config {
			if c.Key == "retention.ms" && c.Value != want {
				t.Errorf("topic %s has retention.ms=%s, want %s", topic, c.Value, want)
			}
		}
	}
}
