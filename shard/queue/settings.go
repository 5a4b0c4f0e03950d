package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// pausedCheckInterval is how often a paused group with workers wakes its shard to check for new
// settings, since a new metadata view does not wake it.
const pausedCheckInterval = 50 * time.Millisecond

// view returns this node's latest metadata, or nil if there is none yet.
func (m *Shard) view() core.View {
	if m.Options.Cluster != nil {
		return m.Ports.Members.Load()
	}
	return m.Ports.View()
}

// groupsTopic returns the topic of the group coordinators, or nil if this node doesn't know of one yet.
func (m *Shard) groupsTopic() *core.Topic {
	if view := m.view(); view != nil {
		return view.TopicByName(core.GroupsTopic)
	}
	return nil
}

func (m *Shard) settingsOf(group string) core.QueueGroupConfig {
	if view := m.view(); view != nil {
		if g := view.QueueGroup(group); g != nil {
			return g.Config
		}
	}
	return core.QueueGroupDefaults()
}

// RefreshSettings applies a change of the metadata to the limiters, and then to the partitions, in time slices.
func (m *Shard) RefreshSettings() {
	if len(m.partitions)+len(m.limiters) == 0 {
		return
	}
	view := m.view()
	if view == nil || view.Epoch() == m.settingsEpoch {
		return
	}
	m.settingsEpoch = view.Epoch()
	m.configureLimiters()
	if m.refreshDue = true; m.unrefreshed == 0 {
		m.RunInSlices(m.refreshNext)
	}
}

// refreshNext refreshes one partition. It finishes a pass before it begins the next one, so that frequent
// changes starve no partition. It goes backward, so that the removal of a partition makes it skip no other.
func (m *Shard) refreshNext() (more bool) {
	if m.unrefreshed = min(m.unrefreshed-1, len(m.partitions)); m.unrefreshed <= 0 && m.refreshDue {
		m.unrefreshed, m.refreshDue = len(m.partitions), false
	}
	if m.unrefreshed == 0 {
		return false
	}
	m.partitions[m.unrefreshed-1].refreshSettings()
	return true
}

// refreshSettings updates the groups' settings if the metadata has changed. It runs before each delivery,
// request, append and lease timeout, so that none of them uses the old settings after a change is acknowledged.
func (p *Partition) refreshSettings() {
	if !p.registered {
		return
	}
	view := p.shard.view()
	if view == nil || view.Epoch() == p.settingsEpoch {
		return
	}
	isFirst := p.settingsEpoch == 0
	p.settingsEpoch = view.Epoch()
	p.starter.proceed()
	for _, q := range p.list {
		q.configure(p.shard.settingsOf(q.name))
		q.syncFilters()
		if isFirst {
			q.enqueue()
		}
	}
	if isFirst && p.archiver != nil {
		p.archiver.LogAdvanced() // archived jobs may expire now
	}
	if p.awaitsView {
		p.Start()
	}
}

func (q *queueGroup) configure(settings core.QueueGroupConfig) {
	if settings == q.settings {
		return
	}
	if settings.Retry != q.settings.Retry {
		q.retryDeadLetters()
	}
	before := q.keyLimits()
	if q.settings = settings; q.keyLimits() != before {
		q.rescan()
	}
	// Drop the current permits, because they were granted under the old settings.
	if q.endPermits(); settings.Coordinated() {
		q.permits = &permits{queue: q, due: true}
	}
	if !settings.HasBreaker() {
		q.breaker.failing = false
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

// holdReason returns the reason that the group's deliveries are on hold, if any.
func (q *queueGroup) holdReason() proto.QueueHold {
	switch t := q.permits; {
	case q.settings.Paused:
		return proto.QueueHoldPaused
	case t != nil && (t.next.Wanted > 0 || t.hold == proto.QueueHoldBreaker):
		return t.hold
	}
	return proto.QueueHoldNone
}
