package push

import "github.com/pulsemq/pulsemq/core"

// Share is one partition of a subscription. Each kind of subscription embeds it in its own type.
//
// Invariant: until it has ended, it is listed by both its subscription and its source.
type Share struct {
	Ended  bool // skipped when it comes back from a round or the store
	places [2]int
}

func (s *Share) share() *Share { return s }

// list identifies one of the two lists that a share is in. Removal from either takes constant time.
type list int

const (
	ofSubscription list = iota
	ofSource
)

type sharer interface {
	comparable
	share() *Share
	// PartitionID returns the ID of the share's partition.
	PartitionID() core.PartitionID
}

func add[S sharer](shares *[]S, s S, which list) {
	s.share().places[which] = len(*shares)
	*shares = append(*shares, s)
}

func remove[S sharer](shares *[]S, s S, which list) {
	list, place := *shares, s.share().places[which]
	last := list[len(list)-1]
	list[place], last.share().places[which] = last, place
	clear(list[len(list)-1:])
	*shares = list[:len(list)-1]
}
