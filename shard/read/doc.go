// Package read serves consumers: fetches, fetch sets, subscriptions and offset lookups. It has no stored
// state, and reads through port.Partition.
//
// # A fetch
//
//	Partition.Fetch ───────> fetch.go ─> fetch_wait.go: waits for enough data
//	                            │  ^
//	                            │  └── the reactor has sent a chunk: read the next one
//	                            v
//	                         port.Partition.Read ─> response
//
// A fetch without enough data waits on its partition, with a timer in the shard's timer wheel.
//
// A Kafka fetch of many partitions arrives as one request per shard (fetch_set.go). It does not wait.
// Watches tell the reactor when there is enough to read (fetch_watch.go).
//
// # A push
//
//	Partition.Subscribe ───> subscription.go ─> delivery.go ─> port.Partition.Read ─> response
//	                         partitions with    one push,
//	                         unread data        with its memory
//
// Package push holds the code that subscriptions share with leases. A partition without new data is
// not in any queue.
package read
