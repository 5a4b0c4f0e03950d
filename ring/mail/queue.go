package mail

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A lease subscription is identified by its connection and ID, like a SUBSCRIBE subscription but in
// a separate namespace. Its credit counts records. The reactor holds the credit and lends parts of
// it to shards, so that together they never lease more than the worker asked for:
//
//	shard                                      reactor
//	has records and no credit: More -------->  notes that the shard needs credit
//	leases, at most that many   <------------  RequestLeaseCredit: equal share of unlent credit
//	ResponseLeased: spent         ------------>
//	                            <------------  RequestLeaseRecall: another shard needs credit
//	ResponseLeaseCredit: the rest ------------>
//
// A shard keeps unused credit until it is recalled, so that a new record can be leased immediately.

// Lease is the body of RequestLease: one partition for a lease subscription.
type Lease struct {
	Group, Member string
	Owner         int64       // owner epoch of the member's assignment
	Start         core.Offset // where a new group starts, or -1 for no start offset
	TimeoutMillis uint32      // lease timeout; 0 uses the topic's
	Workers       uint32      // how many records the worker processes at once; 0 if unknown
	BytesMax      uint32      // per delivery, unless its first batch is larger; 0 is the default
	// ReceivedEnd is above every offset that the worker has received from the partition. It is 0 if unknown.
	ReceivedEnd int64
	// Share is set for a Kafka share consumer, which sends outcomes only to the node that leased the jobs.
	Share bool
}

// Leased is the body of ResponseLeased. It belongs to the reactor until the response's batches are
// given back.
type Leased struct {
	Topic         core.TopicID
	Number        core.PartitionNumber
	Records       uint32              // total records in all ranges, which is the credit spent
	TimeoutMillis uint32              // time until the leases expire
	Ranges        []proto.LeasedRange // ascending
}

// Settle is the body of RequestSettle, with the outcomes for one partition. It has at most
// core.SettleRangesMax ranges, which are ascending and do not overlap. Each has a known outcome and
// a reason of at most core.SettleReasonBytesMax.
type Settle struct {
	Group, Member string
	Ranges        []proto.SettledRange
	// Transaction is set if the outcomes, which are then all acks, are part of a transaction.
	Transaction *Transaction
	// Forward asks a node that no longer leads the partition to pass the outcomes on to the leader.
	Forward bool
	// Deferrable says that nobody is waiting for the outcomes, so acks may wait for another commit.
	Deferrable bool
	// Response lets the sender reuse this body. It is optional, and allowed only for acks without Transaction or
	// Forward. It has a zeroed result for each range. The shard fills those in, and returns the body in its
	// ResponseSettle. Nothing else returns the body: after an error, such as a timeout, the shard may still use it.
	Response *proto.SettleResponse
}

// NeedsLease distinguishes a worker's outcome from an operator's, which is about jobs that nobody
// has leased.
func NeedsLease(member string, r *proto.SettledRange) bool {
	switch r.Outcome {
	case proto.SettlementDiscard, proto.SettlementRetry, proto.SettlementRequeue:
		return false
	case proto.SettlementReject:
		return member != "" || r.Attempt != 0
	}
	return true
}
