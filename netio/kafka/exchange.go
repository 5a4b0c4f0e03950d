package kafka

import (
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// header begins every request.
type header struct {
	api         api
	version     int16
	correlation int32
	flexible    bool
	bare        bool // a SASL message without a header; see sasl.bare
}

// exchange is a request and its answer, in the order of the requests. Those of PRODUCE gather what
// becomes of their batches; the others keep their bytes until their turn has come.
type exchange struct {
	header
	number   uint32
	received int64

	body []byte // lent; nil for PRODUCE
	held int    // its part of session.held

	memory netio.Reservation

	topics  []produceTopic
	parts   []producePart
	silent  bool   // acks=0: the answer is not sent
	arrived bool   // no more batches come
	waiting int    // batches that are with shards
	delay   uint32 // milliseconds that the client is to be quiet
}

// numberMask bounds numbers of exchanges: the highest bits of a request's id mean other things.
const numberMask = 1<<30 - 1

// numberAfter is how many places an exchange is behind the first.
func numberAfter(first, number uint32) int { return int((number - first) & numberMask) }

// requestID is what a part of an exchange is called by on the way to shards.
func requestID(number uint32, part int) uint64 { return uint64(number)<<32 | uint64(uint32(part)) }

// commandOf is the native command that an api is counted with.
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
	case apiOffsetCommit:
		return proto.CommandCommitOffset
	}
	return proto.CommandMetadata
}
