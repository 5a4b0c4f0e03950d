package restore

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

func TestARestoreWarnsOfThePreferredRacksThatItDrops(t *testing.T) {
	state := cluster.NewMetadata(cluster.Options{Defaults: core.TopicConfig{LeaderRacks: "east"}})
	p := &Plan{Snapshot: &Snapshot{State: state}, Topics: []Topic{
		newTopic(&core.Topic{Name: "follows the default", Config: state.Defaults()}),
		newTopic(&core.Topic{Name: "orders", Overrides: map[string]string{"leader.racks": "west"}})}}
	got := p.rackWarnings()
	if len(got) != 2 || !strings.Contains(got[0].Text, "prefer-racks east") ||
		got[1].Topic != "orders" || !strings.Contains(got[1].Text, "leader.racks=west") {
		t.Errorf("got %+v, want one warning for the default and one for the topic orders", got)
	}
}
