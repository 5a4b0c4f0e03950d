package core

import "math/bits"

// RingSlots are the sizes of the rings between a node's threads.
type RingSlots struct {
	Requests, Responses int // between a reactor and a shard
	BetweenShards       int
	// Nodes is for a shard's rings to and from the control thread and its own link thread.
	Nodes int
	// OtherLinks is for a shard's rings to the other link threads. They carry only responses to nodes with a
	// different shard count.
	OtherLinks int
}

// PlanRings divides a fixed number of slots among a shard's rings, so that their memory grows with
// the number of threads and not with the number of pairs. Whatever does not fit in a ring waits in
// the sender's backlog.
func PlanRings(c *Config) RingSlots {
	shards, reactors := max(1, c.Broker.Shards), max(1, c.Broker.Reactors)
	return RingSlots{
		Requests:      max(4096/reactors, 256),
		Responses:     max(8192/reactors, 256),
		BetweenShards: min(max(4096/shards, 128), 1024),
		Nodes:         1024,
		OtherLinks:    128,
	}
}

// These are the sizes of the types in package mail, with room for the rings' headers and the allocator's rounding.
const (
	slotBytes        = 168 // a request, a response or a packet
	messageSlotBytes = 224
)

// ringBytes returns the heap that all of a node's rings use.
func ringBytes(c *Config) int {
	rounded := func(slots int) int { return 1 << bits.Len(uint(slots-1)) }
	s := PlanRings(c)
	shard := c.Broker.Reactors*(rounded(s.Requests)+rounded(s.Responses))*slotBytes +
		(c.Broker.Shards-1)*rounded(s.BetweenShards)*messageSlotBytes
	if c.Cluster.Enabled() {
		shard += 2*s.Nodes*(messageSlotBytes+slotBytes) + (c.LinkThreads()-1)*s.OtherLinks*slotBytes
	}
	return c.Broker.Shards * shard
}
