package push

import "github.com/pulsemq/pulsemq/core"

// SubscribedPartition is one partition of a subscription. Each kind of subscription embeds it in
// its own type.
//
// Invariant: until it has ended, it is listed by both its subscription and its source.
type SubscribedPartition struct {
	Ended   bool // skipped when it comes back from a RoundRobin or the store
	indexes [2]int
}

func (s *SubscribedPartition) base() *SubscribedPartition { return s }

// list identifies one of the two lists that a partition is in. Removal from either takes constant
// time.
type list int

const (
	ofSubscription list = iota
	ofSource
)

type subscribed interface {
	comparable
	base() *SubscribedPartition
	// PartitionID returns the partition's ID.
	PartitionID() core.PartitionID
}

func add[S subscribed](partitions *[]S, s S, which list) {
	s.base().indexes[which] = len(*partitions)
	*partitions = append(*partitions, s)
}

func remove[S subscribed](partitions *[]S, s S, which list) {
	list, index := *partitions, s.base().indexes[which]
	last := list[len(list)-1]
	list[index], last.base().indexes[which] = last, index
	clear(list[len(list)-1:])
	*partitions = core.ShrinkSmallSlice(list[:len(list)-1])
}
