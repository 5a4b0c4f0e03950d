package progress

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// Reset is the body of mail.MessageOffsetReset:
//
//	partition ID u64 | number u32 | topic ID | topic filter
type Reset struct {
	Partition core.PartitionID
	Number    core.PartitionNumber
	Topic     core.TopicID
	Topics    mail.TopicFilter
}

func (r *Reset) body() []byte {
	b := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(r.Partition)), uint32(r.Number))
	return append(append(b, r.Topic[:]...), r.Topics[:]...)
}

// ParseReset returns false if the body is malformed.
func ParseReset(b []byte) (r Reset, ok bool) {
	if len(b) != 12+len(r.Topic)+len(r.Topics) {
		return r, false
	}
	return Reset{core.PartitionID(binary.BigEndian.Uint64(b)), core.PartitionNumber(binary.BigEndian.Uint32(b[8:])),
		core.TopicID(b[12:]), mail.TopicFilter(b[12+len(r.Topic):])}, true
}

// resetReport is a native client's seek that is stored, and waits for the group's coordinator. Each
// connection's limit on requests in flight bounds their number.
type resetReport struct {
	rpc     port.RPC
	timer   port.Timer
	log     *Log
	request mail.Request
}

// confirmSeek responds to a seek once the coordinator knows of it. The coordinator could otherwise keep
// reporting the old offset, or none, to Kafka clients.
func (cs *Log) confirmSeek(r *mail.Request) {
	m, c := cs.shard, r.Body.(*mail.CommittedOffset)
	coordinator, found := m.coordinatorOf(c.Group)
	if !found || !m.IndexesOffsets() {
		cs.respond(r, c.Group, nil)
		return
	}
	report, reset := &resetReport{log: cs, request: *r}, Reset{cs.ID, cs.Number, cs.Topic.ID, mail.OnlyTopic(cs.Topic.Name)}
	m.Wheel.Arm(&report.timer, report, m.Deadline(r))
	m.SendRPC(&report.rpc, report, &mail.Message{Kind: mail.MessageOffsetReset, Partition: coordinator,
		Group: c.Group, Owner: c.Owner, Body: reset.body()})
}

// OnResponse responds to the client.
func (p *resetReport) OnResponse(response *mail.Message) {
	cs := p.log
	cs.shard.Wheel.Disarm(&p.timer)
	if response.Code == proto.CodeStaleEpoch {
		cs.shard.Reject(&p.request, response.Code.Errorf("a consumer has committed a newer offset, which replaces this one: read the offset again"))
		return
	}
	if response.Code != proto.CodeNone || cs.Retired {
		p.Expire()
		return
	}
	cs.respond(&p.request, p.request.Body.(*mail.CommittedOffset).Group, nil)
}

// Expire tells the client that the outcome is unknown, so that it sends the seek again.
func (p *resetReport) Expire() {
	p.rpc.Cancel()
	// The client may give up. A claim is retried until it arrives, and makes the coordinator discard its copies.
	c := p.request.Body.(*mail.CommittedOffset)
	p.log.shard.claimed(&offsetstate.Entry{Group: c.Group, Epoch: c.Owner}, p.log.Topic.Name, true)
	p.log.shard.Reject(&p.request, port.ErrTimedOutRequest)
}
