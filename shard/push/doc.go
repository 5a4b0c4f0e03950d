// Package push streams records to a connection without a request for each batch. SUBSCRIBE and
// LEASE are built on it.
//
//	Subscription         one connection's subscription, with its credit and in-flight deliveries
//	SubscribedPartition  one partition of a subscription
//	RoundRobin           the subscribed partitions that are ready for records
//	Delivery             a read that becomes a push, and holds memory until it is sent
//
// Every push takes the same path. A ready partition waits in a RoundRobin until that reaches the
// front of the shard's RunQueue and the shard has memory for the response. A delivery then reads
// the records and sends the response. Releasing its memory lets the next delivery start.
//
// The two kinds of subscription differ in flow control and scheduling. SUBSCRIBE counts credit in
// bytes, has its own RoundRobin, and delivers every record from each partition's offset onward.
// LEASE counts credit in records: a queue group has one RoundRobin for all its workers, gives each
// record to one of them, and takes back the records of a worker that leaves.
package push
