package attributes

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// sentMessage tracks one message. Times use the true wall clock.
type sentMessage struct {
	id              string
	expiresAt       int64
	sentAt, ackedAt int64 // it was stored between the two
	offset          int64
	original        int64 // offset of the message that it duplicates; -1 if stored
	// The response was to a retry, by which time the original may have left the window.
	maybeDropped bool
	shownAt      int64 // its offset; -1 until it is delivered
	lastReader   int64 // start time of the latest reader that saw it
	expiredAt    int64 // timestamp of its expiry dead letter
	wasFailing   bool  // that dead letter counts an attempt
}

func (a *Run) acked(messages []*sentMessage, r *proto.ProduceResponse) {
	a.Note("acked", r.BaseOffset, int64(len(messages)))
	a.Count(client.CountAcks)
	a.pending--
	for i, m := range messages {
		m.offset, m.ackedAt = r.BaseOffset+int64(i), a.Clock.Now()
		m.maybeDropped = r.Duplicate && a.window != world.Never && m.id != ""
		a.log.End = max(a.log.End, m.offset+1)
	}
	if r.Dropped != nil {
		for _, d := range r.Dropped.Duplicates {
			messages[d.Position].original = d.Offset
		}
	}
}

func (a *Run) messageOf(r *proto.Record) *sentMessage {
	return a.sent[binary.BigEndian.Uint64(r.Value)]
}

// observed checks a batch delivered to a reader that started at time began.
func (a *Run) observed(b proto.Batch, began int64) (offsets []int64) {
	a.Count(client.CountShown)
	a.log.EachRecord(b, func(r *proto.Record) {
		m := a.messageOf(r)
		if m.shownAt >= 0 && m.shownAt != r.Offset {
			a.Fail("duplicate: %+v is at %d too", *m, r.Offset)
		}
		m.shownAt, m.lastReader = r.Offset, max(m.lastReader, began)
		offsets = append(offsets, r.Offset)
	})
	return offsets
}

func (a *Run) audit(g *client.QueueGroup) {
	deadLetters := g.DeadLetterConsumer()
	count := deadLetters.Take
	deadLetters.Take = func(b proto.Batch) {
		count(b)
		g.EachRecord(b, func(r *proto.Record) {
			if from, _ := deadletter.ParseProvenance(r.Headers); from.Reason == "expired" {
				m := a.messageOf(r)
				m.expiredAt, m.wasFailing = r.Timestamp*1e6, from.Attempts > 0
			}
		})
	}
	a.ReadAll([]*client.Consumer{a.lateReader(), deadLetters})
	byOffset, lastOf := make(map[int64]*sentMessage), make(map[string]*sentMessage)
	for _, m := range a.sent {
		byOffset[m.offset] = m
	}
	for offset := range int64(len(a.sent)) {
		switch m := byOffset[offset]; {
		case m == nil || m.shownAt >= 0 && m.shownAt != offset:
			a.Fail("offset %d was acknowledged for %+v", offset, m)
		case m.original >= 0:
			a.auditDropped(m, byOffset[m.original], g.Job(offset))
		case !m.maybeDropped || m.shownAt >= 0:
			if last := lastOf[m.id]; m.id != "" && last != nil &&
				m.ackedAt-last.sentAt < a.window-a.ClockSlack {
				a.Fail("duplicate: %+v is stored within the window of %+v", *m, *last)
			}
			lastOf[m.id] = m
			a.auditExpiry(m, g)
		}
	}
}

func (a *Run) auditDropped(m, original *sentMessage, t *client.Job) {
	switch {
	case m.id == "" || original == nil || original.id != m.id || original.original >= 0 ||
		m.sentAt-original.ackedAt > a.window+a.ClockSlack:
		a.Fail("lost: %+v was dropped for %+v", *m, original)
	case m.shownAt >= 0 || len(t.Attempts) > 0 || t.DeadLetters > 0:
		a.Fail("duplicate: %+v was said to be dropped: %+v", *m, *t)
	}
}

func (a *Run) auditExpiry(m *sentMessage, g *client.QueueGroup) {
	earliest := min(m.expiresAt, m.sentAt+a.ttl) - a.ClockSlack
	latest := min(m.expiresAt, m.ackedAt+a.ttl) + a.ClockSlack
	t, passed := g.Job(m.offset), a.passed[m.offset]
	switch {
	case m.shownAt >= 0 && m.lastReader > latest:
		a.Fail("late: a reader was given %+v", *m)
	case len(t.Attempts) > 0 && max(a.groupBegan, m.sentAt) > latest:
		a.Fail("late: a queue group was given %+v", *m)
	case passed != 0 && passed < earliest:
		a.Fail("lost: at %d a reader was moved over %+v", passed, *m)
	case m.expiredAt != 0 && (m.expiredAt < earliest || !a.expiredAreDead && !m.wasFailing):
		a.Fail("%+v is a dead letter for its expiry", *m)
	case t.DeadLetters > 1 || t.DeadLetters > 0 && t.Acked:
		a.Fail("duplicate: %+v has ended more than once: %+v", *m, *t)
	case t.DeadLetters == 0 && !t.AckSent && (a.expiredAreDead || len(t.Attempts) > 0 || a.Clock.Now() < earliest):
		a.Fail("lost: %+v is neither acked nor a dead letter: %+v", *m, *t)
	}
}
