package loop

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// wireNodes creates the rings and arenas between the shards and the connections to other nodes.
func (n *Node) wireNodes() error {
	shards := n.options.Config.Broker.Shards
	threads := max(1, n.options.Config.LinkThreads())
	jumpMax := int64(n.options.Config.Storage.ClockJumpMax)
	latest := n.dataDir.LatestTime(n.clock, jumpMax)
	n.nodes = &mail.Nodes{Credit: n.budget.credit, Clock: n.clock, Partitions: &n.Views.Shards,
		LatestTime: latest, ClockCeiling: latest + jumpMax - n.clock.Monotonic(),
		LinkThreads: make([]mail.Kicker, threads)}
	for i := range shards {
		memory, err := arena.New(n.budget.Links)
		if err != nil {
			return fmt.Errorf("cannot reserve memory for replication: %w", err)
		}
		n.arenas = append(n.arenas, memory)
		link := mail.NodesLink{
			Out:      ring.NewSPSC[mail.Message](n.slots.Nodes),
			In:       ring.NewSPSC[mail.Message](n.slots.Nodes),
			Received: mail.NewPackets(n.slots.Nodes),
			Arena:    memory,
			Waker:    n.wakers[i],
		}
		for thread := range threads {
			slots := n.slots.Nodes
			if thread != core.LinkThreadOf(core.ShardID(i), threads) {
				slots = min(slots, n.slots.OtherLinks)
			}
			link.Sent = append(link.Sent, mail.NewPackets(slots))
		}
		link.Shard = inlineKicker{n.wakers[i], &n.loops[i], link.Received}
		n.nodes.Shards = append(n.nodes.Shards, link)
	}
	return nil
}
