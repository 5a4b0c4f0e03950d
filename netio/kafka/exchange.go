package kafka

import (
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// header is a request header.
type header struct {
	api         api
	version     int16
	correlation int32
	flexible    bool
	raw         bool // a SASL message without a header; see sasl.raw
	truncated   bool // only the start of an oversized SyncGroup is kept
}

// exchange is a request and its response. Exchanges are queued in request order. A Produce exchange
// collects its batches' results, and any other keeps its body until it is served.
type exchange struct {
	header
	number   uint32
	received int64 // Reactor.Now, when its header was read
	earliest int64 // Reactor.EarliestArrival at that time

	body []byte // pooled, or a copy (see pooledBodiesMax); nil for Produce
	held int    // its share of session.held

	memory memory.Reservation
	waited bool // it has reached the front of the memory wait queue

	join          *mail.KafkaCommand // of a JoinGroup that waits for the coordinator
	responseBytes int                // the expected size of a very large response
	abandoned     bool               // a plan has ended without its responses (coordinatorWait)

	topics        []produceTopic
	parts         []producePart
	noResponse    bool   // acks=0: no response is sent
	transactional bool   // the request has a transactional ID
	arrived       bool   // all batches have arrived
	waiting       int    // batches in flight to shards
	throttleMs    uint32 // throttle time in milliseconds
}

// numberMask limits an exchange's sequence number to 30 bits. The number goes into the IDs of shard
// requests, whose top bits are flags.
const numberMask = 1<<30 - 1

// numberAfter returns the queue position of the exchange with the given sequence number. The first
// argument is the sequence number of the oldest exchange in the queue.
func numberAfter(first, number uint32) int { return int((number - first) & numberMask) }

// requestID returns the shard request ID for one part of an exchange.
func requestID(number uint32, part int) uint64 { return uint64(number)<<32 | uint64(uint32(part)) }

// commandOf maps a Kafka API to the command of PulseMQ's own protocol that it is counted as in
// metrics.
func commandOf(a api) proto.Command {
	switch a {
	case apiProduce:
		return proto.CommandProduce
	case apiFetch, apiShareFetch:
		return proto.CommandFetch
	case apiJoinGroup, apiSyncGroup:
		return proto.CommandJoinGroup
	case apiHeartbeat, apiConsumerHeartbeat, apiShareHeartbeat:
		return proto.CommandHeartbeat
	case apiOffsetCommit, apiTxnOffsetCommit:
		return proto.CommandCommitOffset
	case apiEndTxn:
		return proto.CommandEndTransaction
	}
	return proto.CommandMetadata
}
