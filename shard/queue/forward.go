package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/handover"
)

// A Kafka share consumer sends a job's outcome only to the node that leased the job, and never resends it.
// If that node no longer leads the partition, it forwards the outcome.

// Forward sends a request that has failed here to the partition's leader, if the request asks for that. It
// reports whether it did.
func (m *Shard) Forward(r *mail.Request, err *proto.Error) bool {
	b, ok := r.Body.(*mail.Settle)
	if !ok || !b.Forward || err.Code != proto.CodeNotLeader || m.Stopping || !m.CanSendRPC() {
		return false
	}
	request, code := *r, proto.CodeNotLeader // the code stays if no leader responds
	call := m.NewFanout(func(response *mail.Message) { code = response.Code })
	call.Send(&mail.Message{Kind: mail.MessageSettle, Partition: r.Partition,
		Body: handover.EncodeSettle(b.Group, b.Ranges)})
	call.Await(min(time.Duration(m.Deadline(r)-m.Now), handoverTimeout), func(bool) {
		switch code {
		case proto.CodeNone:
			m.respondToSettle(&request, allSettled(b.Ranges))
		case proto.CodeLeaseLost:
			m.Reject(&request, proto.CodeLeaseLost.Errorf("lease lost: some of these jobs are no longer leased to this consumer"))
		default:
			m.Reject(&request, err)
		}
	})
	return true
}

// settleForwarded handles mail.MessageSettle. It names no member, so it can't affect a lease that this
// leader has granted.
func (p *Partition) settleForwarded(r *mail.Message) {
	m, sender := p.shard, port.CallerOf(r)
	if p.forwarders[sender] {
		return // it was resent while its outcomes are being written
	}
	respond := func(code proto.Code) {
		delete(p.forwarders, sender)
		m.RespondToRPC(sender.From, sender.RequestID, mail.Message{Code: code})
	}
	p.refreshSettings()
	group, ranges, ok := handover.ParseSettle(r.Body)
	q, err := p.existing(group)
	switch {
	case !ok:
		respond(proto.CodeInvalidRequest)
		return
	case err != nil:
		respond(err.Code)
		return
	case p.settles+len(ranges) > settleRangesWaitMax:
		respond(proto.CodeOverloaded)
		return
	}
	code, written := proto.CodeNone, false
	for i := range ranges {
		records, wrote := q.settle("", &ranges[i])
		if written = written || wrote; records < ranges[i].NextOffset-ranges[i].BaseOffset {
			code = proto.CodeLeaseLost
		}
	}
	if !written {
		respond(code)
		return
	}
	if p.forwarders == nil {
		p.forwarders = map[port.Caller]bool{}
	}
	p.forwarders[sender] = true
	p.settles += len(ranges)
	st := settlements.Get(m.Shard)
	st.queue, st.results = q, make([]proto.SettledResult, len(ranges))
	st.forwarded = func(err *proto.Error) {
		if err != nil {
			code = err.Code
		}
		respond(code)
	}
	q.pending.settles = append(q.pending.settles, st)
	q.markDirty()
}
