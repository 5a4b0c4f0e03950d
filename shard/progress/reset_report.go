package progress

import (
	"encoding/binary"
	"time"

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

// guardedEpochStep makes its multiples guarded epochs. A takeover under such an epoch is reported in advance,
// as a seek is, so that it can wait for a deferred commit. Other takeovers don't need the coordinator.
const guardedEpochStep = 1024

// NextGuardedEpoch returns the first guarded epoch after the given one.
func NextGuardedEpoch(epoch int64) int64 { return (epoch/guardedEpochStep + 1) * guardedEpochStep }

// MayCopy is the Records field of a response about an offset if the partition will report the next change
// by a native client.
const MayCopy = 1

// copyPermission returns MayCopy or 0.
func (cs *Log) copyPermission(group string) uint32 {
	if !cs.shard.IndexesOffsets() || cs.resets[group] > 0 {
		return 0
	}
	return MayCopy
}

// countResets changes a group's number of resets in progress.
func (cs *Log) countResets(group string, change int) {
	if cs.resets == nil {
		cs.resets = make(map[string]int)
	}
	cs.resets[group] += change
	if cs.resets[group] == 0 {
		delete(cs.resets, group)
	}
	if len(cs.resets) == 0 {
		cs.resets = nil
	}
}

// reportReset delays a request until the coordinator has discarded its copy of the offset. It returns false if
// the request needs no report. A report after the write could be lost in a crash. Each connection's limit on
// requests in flight bounds the number of reports.
func (cs *Log) reportReset(r *mail.Request, e *offsetstate.Entry) bool {
	m := cs.shard
	guarded := e.Kind == offsetstate.Own && e.Epoch > 0 && e.Epoch%guardedEpochStep == 0
	if e.Kind != offsetstate.Seek && !guarded || !m.IndexesOffsets() || cs.Table.Window(e.Group) != nil {
		return false
	}
	coordinator, found := m.coordinatorOf(e.Group)
	if !found {
		return false
	}
	request, group, code := *r, e.Group, proto.CodeNone
	reset := Reset{cs.ID, cs.Number, cs.Topic.ID, mail.OnlyTopic(cs.Topic.Name)}
	cs.countResets(e.Group, 1)
	report := m.NewFanout(func(response *mail.Message) { code = response.Code })
	message := mail.Message{Kind: mail.MessageOffsetReset, Partition: coordinator, Group: e.Group, Body: reset.body()}
	message.SetOwnerEpoch(e.Epoch)
	report.Send(&message)
	report.Await(time.Duration(m.Deadline(r)-m.Now), func(responded bool) {
		cs.countResets(group, -1)
		switch {
		case !responded:
			m.Reject(&request, port.ErrTimedOutRequest)
		case cs.Retired:
			m.Reject(&request, cs.RetiredErr)
		case code == proto.CodeStaleEpoch:
			m.Reject(&request, code.Errorf("a consumer has committed a newer offset, so nothing was changed: read the offset again"))
		case code != proto.CodeNone || m.Stopping:
			m.Reject(&request, proto.CodePartitionUnavailable.Errorf("the partition is waiting for the coordinator of group %s, so nothing was changed: try again",
				core.Quote(group)))
		default:
			cs.receive(request, true)
		}
	})
	return true
}
