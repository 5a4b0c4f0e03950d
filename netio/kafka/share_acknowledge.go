package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type acknowledgement = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

// settlements maps Kafka's acknowledgment types: gap, accept, release, reject and renew.
var settlements = [...]proto.Settlement{proto.SettlementAck, proto.SettlementAck,
	proto.SettlementNack, proto.SettlementReject, proto.SettlementExtend}

func (s *session) shareAcknowledge(m *kmsg.ShareAcknowledgeRequest) {
	h, failed := (*shareSession)(nil), codeInvalidShareEpoch
	if m.ShareSessionEpoch != shareEpochOpen {
		h, failed = s.shareSessionFor(textOf(m.GroupID), textOf(m.MemberID), m.ShareSessionEpoch)
	}
	response := &kmsg.ShareAcknowledgeResponse{ErrorCode: int16(failed)}
	if h == nil {
		s.respond(response)
		return
	}
	p := &plan{session: s}
	for _, t := range m.Topics {
		results := make([]kmsg.ShareAcknowledgeResponseTopicPartition, len(t.Partitions))
		for i, requested := range t.Partitions {
			r := &results[i]
			r.Partition, r.CurrentLeader.LeaderID, r.CurrentLeader.LeaderEpoch = requested.Partition,
				-1, -1
			var batches []acknowledgement
			for _, b := range requested.AcknowledgementBatches {
				batches = append(batches, acknowledgement(b))
			}
			h.acknowledge(p, t.TopicID, requested.Partition, batches, func(e *proto.Error) {
				r.ErrorCode, r.ErrorMessage = shareCodeOf(e)
			})
		}
		response.Topics = append(response.Topics,
			kmsg.ShareAcknowledgeResponseTopic{TopicID: t.TopicID, Partitions: results})
	}
	p.next(func() {
		if response.AcquisitionLockTimeoutMillis = h.lockMillis; m.ShareSessionEpoch == shareEpochClose {
			h.close()
		}
		s.respond(response)
	})
}

// acknowledge adds a shard request to the plan that applies a client's acknowledgments for one
// partition.
func (h *shareSession) acknowledge(p *plan, topic core.TopicID, number int32,
	batches []acknowledgement, failed func(*proto.Error)) {
	if len(batches) == 0 {
		return
	}
	var ranges []proto.SettledRange
	part, e := h.part(topic, number)
	if e == nil || part != nil && e.Code == proto.CodeNotLeader { // the shard forwards them to the leader
		ranges, e = part.outcomes(batches, h.requests)
		r := h.session.reactor
		if t := r.View().TopicByID(topic); e != nil && t != nil { // no shard will get to redirect the client
			e = cmp.Or(r.CheckLeader(&t.Partitions[number]), e)
		}
	}
	if e != nil {
		failed(e)
		return
	}
	for i, r := range ranges {
		if r.Outcome == proto.SettlementExtend {
			ranges[i].DelayMs = uint32(max(h.groupState.Settings.LeaseMillis, 0))
			h.noteLease(part)
			continue
		}
		for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
			delete(part.attempts, offset)
			h.records--
		}
	}
	for chunk := range slices.Chunk(ranges, core.SettleRangesMax) {
		if h.mayBeDeposed(part) {
			// The consumer must not wait here for a leader. The acks still count if contact returns in time.
			h.settleUnawaited(part, chunk)
			failed(errCutOff)
			continue
		}
		q := mail.Request{Kind: mail.RequestSettle, Partition: part.id(), LeaderEpoch: -1,
			Body: &mail.Settle{Group: h.group, Member: h.member, Ranges: chunk, Forward: true}}
		p.steps = append(p.steps, step{q, func(a *mail.Response, e *proto.Error) {
			if e != nil {
				failed(e)
				return
			}
			for _, r := range a.Body.(*proto.SettleResponse).Ranges {
				if r.Error.Code != proto.CodeNone {
					failed(&r.Error)
				}
			}
		}})
	}
}

// outcomes converts one request's acknowledgments to offset ranges. All records in a range have the
// same outcome, such as accept or release, and the same delivery attempt number.
func (p *sharePart) outcomes(batches []acknowledgement, request uint64) ([]proto.SettledRange,
	*proto.Error) {
	if p.acknowledged == request {
		return nil, errAcknowledgements
	}
	p.acknowledged = request
	var ranges []proto.SettledRange
	next := int64(0)
	for _, b := range batches {
		kinds := int64(len(b.AcknowledgeTypes))
		if b.FirstOffset < next || b.LastOffset < b.FirstOffset ||
			kinds != 1 && kinds != b.LastOffset-b.FirstOffset+1 {
			return nil, errAcknowledgements
		}
		for next = b.FirstOffset; next <= b.LastOffset; next++ {
			kind, attempt := b.AcknowledgeTypes[(next-b.FirstOffset)%kinds], p.attempts[next]
			switch n := len(ranges) - 1; {
			case kind < 0 || int(kind) >= len(settlements):
				return nil, errAcknowledgements
			case attempt == 0:
				return nil, proto.CodeLeaseLost.Errorf("record %d is not acquired by this session",
					next)
			case n >= 0 && ranges[n].NextOffset == next && ranges[n].Attempt == attempt &&
				ranges[n].Outcome == settlements[kind]:
				ranges[n].NextOffset++
			default:
				ranges = append(ranges, proto.SettledRange{BaseOffset: next, NextOffset: next + 1,
					Attempt: attempt, Outcome: settlements[kind]})
			}
		}
	}
	return ranges, nil
}

var errAcknowledgements = &proto.Error{Code: proto.CodeInvalidRequest,
	Text: "invalid acknowledgment: list each partition once and its batches in ascending order; each batch needs either one valid acknowledgment type or one for each record"}
