// Package mail defines the values in the rings between reactors and shards: decoded requests, their
// responses, and messages between shards. netio and shard both import it, and do not import each
// other.
//
// An incoming batch is stored in a slab from the reactor's arena for that shard. The shard releases
// the slab, which returns it to the arena. Outgoing batches are slices of slabs that the shard
// retains until the reactor has written them to the socket and sent RequestReturn.
package mail
