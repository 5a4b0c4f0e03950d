package loop

import "github.com/pulsemq/pulsemq/core"

// slots are the sizes of the rings.
type slots struct{ requests, responses, messages, betweenShards int }

// planSlots divides a fixed number of slots among a shard's rings, so that their memory grows with
// the number of threads and not with the number of pairs. Whatever does not fit in a ring waits in
// the sender's backlog.
func planSlots(c *core.Config) slots {
	shards, reactors := max(1, c.Broker.Shards), max(1, c.Broker.Reactors)
	return slots{
		requests:      max(4096/reactors, 256),
		responses:     max(8192/reactors, 256),
		messages:      messageRingSlots,
		betweenShards: min(max(4096/shards, 128), messageRingSlots),
	}
}
