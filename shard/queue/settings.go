package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// pausedLookEvery is how often a paused group with members wakes its shard, which a new view does
// not do.
const pausedLookEvery = 50 * time.Millisecond

// view is the newest metadata of this node; nil before the first.
func (m *Shard) view() core.View {
	if m.Options.Cluster != nil {
		return m.Ports.Members.Load()
	}
	return m.Ports.View()
}

// writes says whether what a feature level brings may be stored.
func (m *Shard) writes(level core.Level) bool {
	view := m.view()
	return view != nil && view.Level() >= level
}

func (m *Shard) settingsOf(group string) core.QueueGroupConfig {
	if view := m.view(); view != nil {
		if g := view.QueueGroup(group); g != nil {
			return g.Config
		}
	}
	return core.QueueGroupDefaults()
}

// FollowSettings gives the groups their settings when the metadata have changed. It comes before
// the deliveries of each turn, so none begins under the old ones after a change was answered.
func (m *Shard) FollowSettings() {
	if len(m.partitions)+len(m.limiters) == 0 {
		return
	}
	view := m.view()
	if view == nil || view.Epoch() == m.followed {
		return
	}
	upgraded := view.Level() != m.level
	m.followed, m.level = view.Epoch(), view.Level()
	for _, p := range m.partitions {
		for _, q := range p.list {
			q.configure(m.settingsOf(q.name))
			if upgraded {
				q.enqueue() // a full window may be compacted now
			}
		}
	}
	m.configureLimiters()
}

func (q *queueGroup) configure(settings core.QueueGroupConfig) {
	if settings == q.settings {
		return
	}
	before := q.keyLimits()
	if q.settings = settings; q.keyLimits() != before {
		q.rescan()
	}
	// Permits were given under the old settings.
	if q.endPermits(); settings.Coordinated() {
		q.permits = &permits{queue: q, due: true}
	}
	if !settings.HasBreaker() {
		q.failing = false
		q.noteBreaker(false)
	}
	q.enqueue()
}

func (q *queueGroup) keyLimits() window.KeyLimits {
	limits := window.KeyLimits{Active: q.settings.KeyInFlightMax, Rate: q.settings.KeyRateMax}
	if q.settings.Order == core.QueueOrderKey {
		limits.Active = 1
	}
	return limits
}

// hold is what keeps the group's deliveries back.
func (q *queueGroup) hold() proto.QueueHold {
	switch t := q.permits; {
	case q.settings.Paused:
		return proto.QueueHoldPaused
	case t != nil && (t.next.Wanted > 0 || t.hold == proto.QueueHoldBreaker):
		return t.hold
	}
	return proto.QueueHoldNone
}
