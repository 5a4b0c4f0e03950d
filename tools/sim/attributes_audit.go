package main

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// clockSlack exceeds the clock difference between any two nodes.
const clockSlack = 500e6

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
}

func (a *attributeRun) acked(messages []*sentMessage, r *proto.ProduceResponse) {
	a.note("acked", r.BaseOffset, int64(len(messages)))
	a.counts.acks++
	a.unanswered--
	for i, m := range messages {
		m.offset, m.ackedAt = r.BaseOffset+int64(i), a.clock.Now()
		m.maybeDropped = r.Duplicate && a.window != never && m.id != ""
		a.log.end = max(a.log.end, m.offset+1)
	}
	if r.Dropped != nil {
		for _, d := range r.Dropped.Duplicates {
			messages[d.Position].original = d.Offset
		}
	}
}

func (a *attributeRun) messageOf(r *proto.Record) *sentMessage {
	return a.sent[binary.BigEndian.Uint64(r.Value)]
}

// shown checks a batch delivered to a reader that started at time began.
func (a *attributeRun) shown(b proto.Batch, began int64) (offsets []int64) {
	a.counts.shown++
	a.log.eachRecord(b, func(r *proto.Record) {
		m := a.messageOf(r)
		if m.shownAt >= 0 && m.shownAt != r.Offset {
			a.fail("duplicate: %+v is at %d too", *m, r.Offset)
		}
		m.shownAt, m.lastReader = r.Offset, max(m.lastReader, began)
		offsets = append(offsets, r.Offset)
	})
	return offsets
}

func (a *attributeRun) audit(g *workGroup) {
	letters := g.letterReader()
	count := letters.take
	letters.take = func(b proto.Batch) {
		count(b)
		g.eachRecord(b, func(r *proto.Record) {
			if from, _ := deadletter.ParseProvenance(r.Headers); from.Reason == "expired" {
				a.messageOf(r).expiredAt = r.Timestamp * 1e6
			}
		})
	}
	a.readAll([]*reader{a.lateReader(), letters})
	byOffset, lastOf := make(map[int64]*sentMessage), make(map[string]*sentMessage)
	for _, m := range a.sent {
		byOffset[m.offset] = m
	}
	for offset := range int64(len(a.sent)) {
		switch m := byOffset[offset]; {
		case m == nil || m.shownAt >= 0 && m.shownAt != offset:
			a.fail("offset %d was acknowledged for %+v", offset, m)
		case m.original >= 0:
			a.auditDropped(m, byOffset[m.original], g.task(offset))
		case !m.maybeDropped || m.shownAt >= 0:
			if last := lastOf[m.id]; m.id != "" && last != nil &&
				m.ackedAt-last.sentAt < a.window-clockSlack {
				a.fail("duplicate: %+v is stored within the window of %+v", *m, *last)
			}
			lastOf[m.id] = m
			a.auditExpiry(m, g)
		}
	}
}

func (a *attributeRun) auditDropped(m, original *sentMessage, t *task) {
	switch {
	case m.id == "" || original == nil || original.id != m.id || original.original >= 0 ||
		m.sentAt-original.ackedAt > a.window+clockSlack:
		a.fail("lost: %+v was dropped for %+v", *m, original)
	case m.shownAt >= 0 || len(t.attempts) > 0 || t.letters > 0:
		a.fail("duplicate: %+v was said to be dropped: %+v", *m, *t)
	}
}

func (a *attributeRun) auditExpiry(m *sentMessage, g *workGroup) {
	earliest := min(m.expiresAt, m.sentAt+a.ttl) - clockSlack
	latest := min(m.expiresAt, m.ackedAt+a.ttl) + clockSlack
	t, passed := g.task(m.offset), a.passed[m.offset]
	switch {
	case m.shownAt >= 0 && m.lastReader > latest:
		a.fail("late: a reader was given %+v", *m)
	case len(t.attempts) > 0 && max(a.groupBegan, m.sentAt) > latest:
		a.fail("late: a queue group was given %+v", *m)
	case passed != 0 && passed < earliest:
		a.fail("lost: at %d a reader was moved over %+v", passed, *m)
	case m.expiredAt != 0 && (m.expiredAt < earliest || !a.deadLetters):
		a.fail("%+v is a dead letter for its expiry", *m)
	case t.letters > 1 || t.letters > 0 && t.acked:
		a.fail("duplicate: %+v has ended more than once: %+v", *m, *t)
	case t.letters == 0 && !t.ackSent && !g.unread && (a.deadLetters || a.clock.Now() < earliest):
		a.fail("lost: %+v is neither acked nor a dead letter: %+v", *m, *t)
	}
}
