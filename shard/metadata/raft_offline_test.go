package metadata

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// fiveBrokers is a view with one partition, which node 1 leads.
type fiveBrokers struct {
	core.View
	voters []core.NodeID
}

func (fiveBrokers) Brokers() []core.Broker {
	return []core.Broker{{ID: 1, Leaders: 1}, {ID: 2}, {ID: 3}, {ID: 4}, {ID: 5}}
}

func (v fiveBrokers) TopicsAfter(_ string, each func(*core.Topic) bool) {
	each(&core.Topic{Partitions: []core.TopicPartition{{Leader: 1, Voters: v.voters}}})
}

func TestOfflineLeadersAreThoseWithoutAPossibleSuccessor(t *testing.T) {
	type nodes = []core.NodeID
	for name, c := range map[string]struct{ voters, lost, want nodes }{
		"no node is lost":         {nodes{1, 2, 3}, nil, nil},
		"a majority remains":      {nodes{1, 2, 3}, nodes{1, 4}, nil},
		"the majority is lost":    {nodes{1, 2, 3}, nodes{1, 2}, nodes{1}},
		"one of two is lost":      {nodes{1, 2}, nodes{1}, nodes{1}},
		"only followers are lost": {nodes{1, 2, 3}, nodes{2, 3}, nil},
		"it is not replicated":    {nodes{1}, nodes{1}, nil},
		"this node is cut off":    {nodes{1, 2, 3}, nodes{1, 2, 3, 4}, nil},
	} {
		if got := findOfflineLeaders(fiveBrokers{voters: c.voters}, c.lost); !slices.Equal(got, c.want) {
			t.Errorf("%s: the offline leaders are %v, want %v", name, got, c.want)
		}
	}
}
