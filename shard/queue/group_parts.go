package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// This file has the parts of a queueGroup. All of their times are monotonic.

// groupWorkers tracks a group's consumers in one partition (lease.go).
type groupWorkers struct {
	consumers []*consumer                // only those that have not ended
	departed  []*consumer                // ended consumers that may still hold leases
	stopped   []*consumer                // departed when the partition stopped; see Partition.Inherit
	members   map[string]*consumer       // each member's newest entry in consumers or departed
	ready     push.RoundRobin[*consumer] // consumers that are waiting for records
	holders   uint32                     // the last holder ID issued
	idleSince int64                      // when a consumer last ended, or the group was loaded

	membersPeak int // see core.ShrinkMap
	pruneAt     int // length of departed at which pruneDeparted scans the window
}

// pendingFrame is the work that is not in a frame yet (frame.go). All of it belongs to the current windows.
type pendingFrame struct {
	ops     []window.Op
	settles []*settlement // requests to respond to once ops are durable
	grants  []*grant      // deliveries to push once ops are durable
	dirty   bool          // the group is in partition.dirty
}

// wakeup is a group's timer, with the deadlines that are not in its windows (see nextDue).
type wakeup struct {
	timer   port.Timer
	due     int64 // the timer's deadline if armed
	stalled bool  // the group is paused until the timer fires

	skipsDue    int64 // when to write the delayed skips; 0 if there are none
	lostAcksDue int64 // when to write the lost acks again; 0 if there are none
	searchUntil int64 // see searching; 0 when the search is over

	readBackoff time.Duration // after the latest disk error
	readRetryAt int64         // when that backoff ends
}

// groupFilter decides which records are jobs for a group (filter.go).
type groupFilter struct {
	selector *selector // nil without a filter
	history  filterHistory
	sample   matchSample // of the records that were last compared with the filter
}

// takeover is what a group knows about the previous leader's leases after a planned move (handover.go).
type takeover struct {
	complete      bool  // the group has adopted all of those leases
	unknownLeases bool  // the previous leader didn't know all of them
	unclaimed     int   // adopted leases that ran out, although their jobs may still be running
	claimsUntil   int64 // until then, those jobs count toward max.in.flight
}

// breakerState is a partition's view of the group's circuit breaker (breaker.go).
type breakerState struct {
	failing bool // the group has a circuit breaker, and the latest outcome was a failure
	open    bool // as last reported by the limiter
	stored  bool // the window's value once the ops in flight are stored
}

// changesInFlight says which changes to a group's windows are being stored.
type changesInFlight struct {
	levels   bool // AddLevel ops
	sparse   bool // a MakeSparse op; it stays set until the levels are loaded again
	imported bool // the entry of an IMPORT_JOBS
}
