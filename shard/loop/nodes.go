package loop

import (
	"cmp"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// otherThreadSlots limits a shard's rings to link threads other than its own. They carry only
// responses to nodes with a different shard count, and a backlog absorbs any overflow.
const otherThreadSlots = 128

// wireNodes creates the rings and arenas between the shards and the connections to other nodes.
func (n *Node) wireNodes() error {
	shards := n.options.Config.Broker.Shards
	threads := cmp.Or(n.linkThreads, core.LinkThreads(shards))
	jumpMax := int64(n.options.Config.Storage.ClockJumpMax)
	latest := n.dataDir.LatestTime(n.clock, jumpMax)
	n.nodes = &mail.Nodes{Credit: n.budget.credit, Clock: n.clock,
		LatestTime: latest, ClockCeiling: latest + jumpMax - n.clock.Monotonic(),
		LinkThreads: make([]mail.Kicker, threads)}
	for i := range shards {
		memory, err := arena.New(n.budget.links)
		if err != nil {
			return fmt.Errorf("cannot reserve memory for replication: %w", err)
		}
		n.arenas = append(n.arenas, memory)
		link := mail.NodesLink{
			Out:      ring.NewSPSC[mail.Message](n.slots.messages),
			In:       ring.NewSPSC[mail.Message](n.slots.messages),
			Received: mail.NewPackets(n.slots.messages),
			Arena:    memory,
			Waker:    n.wakers[i],
		}
		for thread := range threads {
			slots := n.slots.messages
			if thread != core.LinkThreadOf(core.ShardID(i), threads) {
				slots = min(slots, otherThreadSlots)
			}
			link.Sent = append(link.Sent, mail.NewPackets(slots))
		}
		link.Shard = inlineKicker{n.wakers[i], &n.loops[i], link.Received}
		n.nodes.Shards = append(n.nodes.Shards, link)
	}
	return nil
}
