package metadata

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// fiveBrokers is a view with one partition, which node 1 leads.
type fiveBrokers struct {
	core.View
	voters []core.NodeID
}

func (fiveBrokers) Epoch() uint64 { return 1 }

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
	} {
		if got := findOfflineLeaders(fiveBrokers{voters: c.voters}, c.lost); !slices.Equal(got, c.want) {
			t.Errorf("%s: the offline leaders are %v, want %v", name, got, c.want)
		}
	}
}

// Clients close their connections to an offline leader, which ends their leases and transactions there.
func TestShortLossOfAMajorityListsNoOfflineLeader(t *testing.T) {
	shard, views := &port.Shard{}, &mail.Views{}
	views.Publish(fiveBrokers{voters: []core.NodeID{1, 2, 3}})
	shard.Ports.Members, shard.Ports.SetOfflineLeaders = views, views.SetOfflineLeaders
	shard.Ports.Log, shard.Options.Rules.Node = slog.New(slog.DiscardHandler), 5
	rn := &raftNode{shard: shard}
	for _, step := range []struct {
		silence time.Duration
		want    []core.NodeID
	}{{2900 * time.Millisecond, nil}, {3 * time.Second, []core.NodeID{1}}, {0, nil}} {
		shard.Now += int64(time.Minute)
		heardAt := shard.Now - int64(step.silence)
		rn.lastHeard = map[core.NodeID]int64{1: heardAt, 2: heardAt, 3: shard.Now, 4: shard.Now}
		if rn.publishUnreachable(); !slices.Equal(views.OfflineLeaders(), step.want) {
			t.Errorf("after %v of silence, the offline leaders are %v, want %v", step.silence, views.OfflineLeaders(), step.want)
		}
	}
}
