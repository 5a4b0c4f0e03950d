// Package port provides a shard's services to its components: fetches, pushes, groups and queues.
// The components know nothing about each other or the machine that calls them.
//
//	Shard       the turn's time, timers, responses, messages to other shards, memory
//	Partition   a partition's replica, commit queue, Append and Read, and read budget per turn
//	Part        state that a partition derives from its log
//	Service     a part's work for the whole shard, in the phases of a turn
//	Connection  a client connection's fetches and subscriptions on the shard
//
// Response memory is the one resource that all components compete for. A reader that gets none is
// queued, for its connection's memory quota or for the shard's memory, and resumes in arrival
// order.
package port
