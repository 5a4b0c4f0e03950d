package scheduled

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// scheduleLedger checks that scheduled messages are never early, lost, duplicated or delivered
// after a timely cancel, and that they arrive in due order while the clocks agree.
type scheduleLedger struct {
	*world.World
	skew      int64 // maximum error of a node's clock
	sent      []*scheduledMessage
	delivered int      // of sent
	recurred  [3]int64 // by proto.CatchUp: that schedule's latest due time, in ms
}

type scheduledMessage struct {
	key, id               string
	earliest              int64 // earliest true time at which any node may consider it due
	acked, observed       bool
	mayBeGone, mustBeGone bool // by a cancel
}

// Each run of scheduledPerKey consecutive messages shares a key.
const scheduledPerKey = 4

func (l *scheduleLedger) newMessage(wait int64) *proto.Record {
	number, now := len(l.sent), l.Clock.Now()
	m := &scheduledMessage{key: fmt.Sprint(number / scheduledPerKey), id: fmt.Sprint(number)}
	if number%scheduledPerKey > 0 { // a cancel of its key may still be in flight
		m.mayBeGone = l.sent[number-1].mayBeGone
	}
	a := proto.Attributes{ID: []byte(m.id)}
	if l.Chance(2) {
		a.Delay = wait / 1e6
		m.earliest = now + a.Delay*1e6 - 2*l.skew
	} else {
		a.DeliverAt = (now + wait) / 1e6
		m.earliest = a.DeliverAt*1e6 - l.skew
	}
	l.sent = append(l.sent, m)
	value := make([]byte, world.Pick(l.World, 8, 8, 8, 300))
	binary.BigEndian.PutUint64(value, uint64(number))
	return &proto.Record{Key: []byte(m.key), Value: value, Headers: a.AppendHeaders(nil, nil)}
}

// newCancel chooses the messages to cancel. Call answered when the cancel is acknowledged.
func (l *scheduleLedger) newCancel() (match proto.ScheduledMatch, onResponse func()) {
	chosen := world.Pick(l.World, l.sent...)
	if match.ByID, match.Value = l.Chance(2), []byte(chosen.key); match.ByID {
		match.Value = []byte(chosen.id)
	}
	var stored []*scheduledMessage
	for _, m := range l.sent {
		if m == chosen || !match.ByID && m.key == chosen.key {
			if m.mayBeGone = true; m.acked {
				stored = append(stored, m)
			}
		}
	}
	return match, func() {
		for _, m := range stored {
			m.mustBeGone = m.mustBeGone || l.Clock.Now() < m.earliest
		}
	}
}

// observed checks each record of a partition once, in order. newest is the previous record's time.
func (l *scheduleLedger) observed(h *client.History, r *proto.Record, newest *int64) {
	l.Count(client.CountShown)
	if len(r.Value) == 1 {
		l.recurs(h, proto.CatchUp(r.Value[0]), r.Timestamp)
		return
	}
	switch m := l.sent[binary.BigEndian.Uint64(r.Value)]; {
	case l.Clock.Now() < m.earliest:
		h.Fail("message %s is %d µs early", m.id, (m.earliest-l.Clock.Now())/1e3)
	case m.observed:
		h.Fail("message %s is delivered again at offset %d", m.id, r.Offset)
	case m.mustBeGone:
		h.Fail("message %s is delivered although it was cancelled in time", m.id)
	case h.Number != proto.PartitionForKey([]byte(m.key), uint32(len(h.Topic.Partitions))):
		h.Fail("message %s is not in the partition of its key", m.id)
	case l.skew == 0 && r.Timestamp < *newest:
		h.Fail("message %s, due at %d, comes behind one due at %d", m.id, r.Timestamp, *newest)
	default:
		l.delivered++
		m.observed, *newest = true, r.Timestamp
	}
}

// recurs checks a message from a schedule that fires every second.
func (l *scheduleLedger) recurs(h *client.History, catchUp proto.CatchUp, due int64) {
	before := l.recurred[catchUp]
	if due%1000 != 0 || due <= before || l.Clock.Now()+l.skew < due*1e6 ||
		catchUp == proto.CatchUpAll && before != 0 && due != before+1000 {
		h.Fail("schedule %v delivers %d after %d, at %d", catchUp, due, before, l.Clock.Now()/1e6)
	}
	l.recurred[catchUp] = due
}

// missingRun describes a schedule that has not fired up to until.
func (l *scheduleLedger) missingRun(until int64) string {
	for catchUp, newest := range l.recurred {
		if newest*1e6 < until {
			return fmt.Sprintf("schedule %v stands at %d", proto.CatchUp(catchUp), newest)
		}
	}
	return ""
}

// missing is like missingRun, but also describes a missing delayed message.
func (l *scheduleLedger) missing(until int64) string {
	if run := l.missingRun(until); run != "" {
		return run
	}
	for _, m := range l.sent {
		if !m.observed && !m.mayBeGone {
			return fmt.Sprintf("message %s, due at %d, is lost", m.id, m.earliest/1e6)
		}
	}
	return ""
}
