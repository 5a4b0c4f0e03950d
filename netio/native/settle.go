package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// settleLeases passes SETTLE to the owner of the partition.
func (s *session) settleLeases(id uint64, p []byte) *proto.Error {
	m, e := s.reactor.settleDecoder.decode(p)
	if e == nil {
		e = validateSettleRanges(&m)
	}
	if e != nil {
		return e
	}
	r, e := s.groupScope(proto.CommandSettle, m.Group)
	if e != nil {
		return e
	}
	_, partition, e := r.Partition(m.TopicID, m.Partition)
	if e != nil {
		return e
	}
	transaction, e := s.transactionOf(m.Transaction)
	if e != nil {
		return e
	}
	body := s.reactor.settleBodies.get(&m)
	body.Transaction, body.Deferrable = transaction, m.Deferrable
	request := mail.Request{
		Kind: mail.RequestSettle, ID: id, Partition: partition.ID, LeaderEpoch: -1,
		Wait: r.settings.RequestTimeout, Received: r.Now(), Body: body,
	}
	if !s.conn.TrySubmit(r.Shard(partition.ID), &request) {
		return netio.ErrOverloaded
	}
	return nil
}

// respondToSettle sends a shard's results to the client.
func (s *session) respondToSettle(a *mail.Response) {
	switch body := a.Body.(type) {
	case *mail.Settle:
		if body.Deferrable && s.conn.Open() { // the job whose commit it shared goes first
			s.conn.SendLast(proto.AppendFrame(s.conn.Buffer(), a.ID, body.Response))
		} else {
			s.push(a.ID, body.Response)
		}
		s.reactor.settleBodies.put(body)
	case *proto.SettleResponse:
		s.push(a.ID, body)
	default:
		core.Assert(false, "a shard's reply to SETTLE must contain a SETTLE response")
	}
}

func validateSettleNames(m *proto.SettleRequest) *proto.Error {
	if problem := core.GroupNameProblem(m.Group); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	if len(m.MemberID) > core.MemberIDBytesMax {
		return proto.CodeInvalidRequest.Errorf("member_id is %d bytes; it must be 1 to %d", len(m.MemberID),
			core.MemberIDBytesMax)
	}
	return nil
}

func validateSettleRanges(m *proto.SettleRequest) *proto.Error {
	invalid := proto.CodeInvalidRequest.Errorf
	if n := len(m.Ranges); n == 0 || n > core.SettleRangesMax {
		return invalid("the request has %d ranges, but must have 1 to %d: split larger requests", n,
			core.SettleRangesMax)
	}
	next := int64(0)
	for i := range m.Ranges {
		r := &m.Ranges[i]
		postpones := r.Outcome == proto.SettlementNack || r.Outcome == proto.SettlementRelease
		switch {
		case r.BaseOffset < next || r.NextOffset <= r.BaseOffset:
			return invalid("range %d: invalid offsets [%d, %d); a range must not be empty, and this one must start at %d or later because ranges must be in ascending order",
				i, r.BaseOffset, r.NextOffset, next)
		case !r.Outcome.Valid():
			return invalid("range %d: invalid outcome %d; must be 0 (ack), 1 (nack), 2 (reject), 3 (extend), 4 (release), 5 (discard), 6 (retry), 7 (requeue) or 8 (decline)",
				i, uint8(r.Outcome))
		case m.Transaction != nil && r.Outcome != proto.SettlementAck:
			return invalid("range %d: the outcome is %s, but a transaction can only ack", i, r.Outcome)
		case m.MemberID == "" && mail.NeedsLease(m.MemberID, r):
			return invalid("member_id is empty, but range %d has the outcome %s: the only outcomes that work without a member ID are discard, retry, requeue, and a reject whose attempt is 0",
				i,
				r.Outcome)
		case r.DelayMs != 0 && !postpones && r.Outcome != proto.SettlementExtend:
			return invalid("range %d: %s cannot have a delay (%s given); only nack, release and extend can",
				i,
				r.Outcome, core.FormatMillis(int64(r.DelayMs)))
		case postpones && r.DelayMs > nackMillisMax:
			e := proto.CodeInvalidTimeout.Errorf("range %d: delay_ms is %s, but the longest retry delay is %s",
				i, core.FormatMillis(int64(r.DelayMs)), core.FormatMillis(int64(nackMillisMax)))
			e.Limit = uint64(nackMillisMax)
			return e
		case r.Outcome == proto.SettlementExtend && r.DelayMs != 0 &&
			!validLeaseTimeout(r.DelayMs):
			return invalidLeaseTimeout("delay_ms for a lease extension", r.DelayMs)
		case r.Reason != "" && r.Outcome != proto.SettlementNack &&
			r.Outcome != proto.SettlementReject:
			return invalid("range %d: %s cannot have a reason; only nack and reject can", i,
				r.Outcome)
		case len(r.Reason) > core.SettleReasonBytesMax:
			return invalid("range %d: the reason is %d bytes; the limit is %d", i, len(r.Reason),
				core.SettleReasonBytesMax)
		}
		next = r.NextOffset
	}
	return nil
}
