package mail

// Some Kafka responses repeat every topic name for every member of a group, and can have tens of megabytes.
// The coordinator sends them in a compact, immutable form, and the reactor expands them. See ADR 17.

// LazyBytes is bytes that are produced on demand.
type LazyBytes interface {
	Len() int
	AppendTo(b []byte) []byte
}

// WideJoin is the JoinGroup response for the leader of a wide group.
type WideJoin struct {
	// Response is the kmsg response, without the members' metadata.
	Response any
	Metadata []LazyBytes
	// Bytes is the memory that the response keeps in use.
	Bytes int
}

// WideDescription is the description of a wide group.
type WideDescription struct {
	// SubscriptionBytes is about how much the members' subscriptions add to the encoded response.
	SubscriptionBytes int
	// Build returns the group's part of the kmsg response. It may be called once.
	Build func(withSubscriptions bool) any
}
