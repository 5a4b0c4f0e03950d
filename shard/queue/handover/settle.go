package handover

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// EncodeSettle encodes a share consumer's outcomes, which have neither reasons nor fencing tokens.
func EncodeSettle(group string, ranges []proto.SettledRange) []byte {
	b := appendNumbers(appendGroup(nil, group), int64(len(ranges)))
	for _, r := range ranges {
		b = appendNumbers(b, r.BaseOffset, r.NextOffset-r.BaseOffset, int64(r.Attempt), int64(r.Outcome), int64(r.DelayMs))
	}
	return b
}

// ParseSettle decodes the output of EncodeSettle. It accepts only outcomes that need a lease.
func ParseSettle(body []byte) (group string, ranges []proto.SettledRange, ok bool) {
	r := reader{core.Decoder{Rest: body}}
	group = r.group()
	for range r.length(core.SettleRangesMax) {
		offsets := r.offsets()
		s := proto.SettledRange{BaseOffset: offsets.Base, NextOffset: offsets.Next,
			Attempt: uint32(r.number(window.AttemptsMax)), Outcome: proto.Settlement(r.number(math.MaxUint8)),
			DelayMs: uint32(r.number(uint64(core.QueueAckTimeoutMax.Milliseconds())))}
		switch s.Outcome {
		case proto.SettlementAck, proto.SettlementNack, proto.SettlementReject, proto.SettlementRelease,
			proto.SettlementExtend:
			r.Require(s.Attempt > 0)
		default:
			r.Require(false)
		}
		ranges = append(ranges, s)
	}
	return group, ranges, r.Finished()
}
