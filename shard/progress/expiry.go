package progress

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

const (
	// expiryEntriesMax limits the offsets that one step of a pass checks.
	expiryEntriesMax = 1_000
	expiryStepDelay  = int64(10 * time.Millisecond)
	// expiryTimeout is how long a pass waits for a coordinator.
	expiryTimeout = int64(2 * time.Second)
)

// expiry deletes a consumer group's offset once the group's members have not subscribed to the topic for
// offsets.retention, unless keepsOffset says otherwise (ADR 17). Each pass asks the coordinators about the offsets without a recent commit, one at
// a time. If a pass skips an offset because the lists have changed, that only delays its expiry.
type expiry struct {
	shard      *Shard // nil while the timer is off
	timer      port.Timer
	rpc        port.RPC
	log, entry int // the next indexes in Shard.logs and in its table

	asking *Log // the partition that the RPC is about
	group  string
}

func (x *expiry) start(m *Shard) {
	if x.shard == nil {
		x.shard = m
		m.Wheel.Arm(&x.timer, x, m.Now+int64(x.period()))
	}
}

func (x *expiry) period() time.Duration {
	return min(max(x.shard.Options.OffsetsRetention/8, 100*time.Millisecond), time.Hour)
}

// Expire continues the pass up to the next offset that needs a request.
func (x *expiry) Expire() {
	m := x.shard
	x.rpc.Cancel()
	x.asking = nil
	for range expiryEntriesMax {
		if x.log >= len(m.logs) || m.Stopping || !m.HasView() {
			if x.shard, x.log, x.entry = nil, 0, 0; len(m.logs) > 0 && !m.Stopping {
				x.start(m)
			}
			return
		}
		cs := m.logs[x.log]
		if x.entry >= cs.Table.Groups() || cs.Topic.Config.Mirror { // a mirror's consumers may be at the source
			x.log, x.entry = x.log+1, 0
			continue
		}
		if !m.CanSendRPC() {
			break
		}
		group, s := cs.Table.At(x.entry)
		if x.entry++; cs.Table.Window(group) != nil || s.Time != 0 && m.SteadyNow()-m.SteadyOf(s.Time) < x.period().Milliseconds() {
			continue
		}
		if coordinator, found := m.coordinatorOf(group); found {
			x.asking, x.group = cs, group
			m.Wheel.Arm(&x.timer, x, m.Now+expiryTimeout)
			m.SendRPC(&x.rpc, x, &mail.Message{Kind: mail.MessageFindSubscriber, Partition: coordinator, Group: group,
				Body: []byte(cs.Topic.Name)})
			return
		}
	}
	m.Wheel.Arm(&x.timer, x, m.Now+expiryStepDelay)
}

// OnResponse deletes the offset if it has expired, and continues the pass.
func (x *expiry) OnResponse(response *mail.Message) {
	m, cs := x.shard, x.asking
	m.Wheel.Disarm(&x.timer)
	if response.Code == proto.CodeNone && response.Records != mail.SubscriberUnknown && !cs.Retired && !m.Stopping &&
		cs.Table.NoteUnread(x.group, response.Records == mail.SubscriberNone, m.Now) > int64(m.Options.OffsetsRetention) {
		cs.expire(x.group)
	}
	x.Expire()
}

// keepsOffset reports whether an offset outlasts offsets.retention=auto, because retention has not passed it.
// Without it, its group would read old messages again, or skip those that it has not read.
func (cs *Log) keepsOffset(offset int64) bool {
	return cs.shard.Options.OffsetsFollowMessages && offset >= int64(cs.Replica.LogStartOffset())
}

// expire deletes a consumer group's offset, unless it is still needed or about to change.
func (cs *Log) expire(group string) {
	s, _ := cs.Table.Get(group)
	if cs.keepsOffset(s.Offset) || cs.Writes >= WritesMax || cs.Table.Window(group) != nil || cs.hasIntents(group) ||
		cs.writing(func(w *Write) bool { return w.Entry.Group == group }) {
		return
	}
	if s.Offset >= 0 {
		cs.shard.Ports.Log.Info("an offset expired because its group no longer subscribes to the topic",
			"group", group, "topic", cs.Topic.Name, "partition", cs.Number, "offset", s.Offset)
	}
	cs.Write(&Write{Entry: offsetstate.Entry{Kind: offsetstate.Delete, Group: group},
		Waiter: &offsetDeletion{shard: cs.shard, outstanding: 1}})
}
