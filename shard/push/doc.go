// Package push streams records to a connection without a request for each batch. SUBSCRIBE and
// LEASE are built on it.
//
//	Subscription  one connection's subscription, with its credit and in-flight deliveries
//	Share         one partition of a subscription
//	Round         shares that are ready for records, served round-robin
//	Delivery      a read that becomes a push, and holds memory until it is sent
//
// Every push takes the same path. A ready share waits in a round until the round gets its turn and
// the shard has memory for the response. A delivery then reads the records and sends the response.
// Releasing its memory lets the next delivery start.
//
// The two kinds of subscription implement their differences. SUBSCRIBE counts credit in bytes,
// serves its own shares, and delivers every record from each share's offset onward. LEASE counts
// credit in records: a queue group serves the shares of all its workers, gives each record to one
// of them, and takes back the records of a worker that leaves.
package push
