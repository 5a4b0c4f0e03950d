package mail

import "github.com/pulsemq/pulsemq/proto"

// Batch is the Body of a RequestAdmin for APPLY_CHANGES, after the reactor has checked its permissions.
type Batch struct {
	// Items are the changes of topics and groups that the client may make or see, in order.
	Items []BatchItem
	// Access is an *access.Alteration with all access changes, or nil. AccessIndexes has the index of each change in
	// the client's request.
	Access        any
	AccessIndexes []int
	// Problems are those that the reactor has found. If there are any, the shard only adds its own.
	Problems []proto.ChangeProblem
	// CountOnly is set if validating the Items could reveal topics or groups that the client may not see.
	CountOnly bool

	MetadataEpoch uint64
	ValidateOnly  bool
	TimeoutMs     uint32
}

// BatchItem is an item of APPLY_CHANGES, as the single request that it stands for.
type BatchItem struct {
	Index   int
	Request proto.Message
}

// Parts returns the single requests.
func (b *Batch) Parts() (requests []any) {
	for _, item := range b.Items {
		requests = append(requests, item.Request)
	}
	if b.Access != nil {
		requests = append(requests, b.Access)
	}
	return requests
}
