package queue

import (
	"maps"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// limiter drives a group's limit.Limiter with timers and messages while this shard leads the
// group's coordinator partition.
type limiter struct {
	*limit.Limiter
	shard       *Shard
	group       string
	coordinator *port.Partition
	timer       port.Timer
	open        bool // the breaker state that was last logged
}

// Report handles a partition's report about a group that this shard coordinates.
func (m *Shard) Report(coordinator *port.Partition, r *mail.Message) {
	var response mail.Message
	response.SetQueueHold(proto.QueueHoldCoordinator)
	report, ok := limit.ParseReport(r.Body)
	if l := m.limiterFor(coordinator, r.Group); ok && l != nil {
		response.Records = uint32(l.Report(m.Now, r.RequestID, report))
		response.SetQueueHold(l.Hold(m.Now))
		l.Expire()
	}
	m.RespondToRPC(r.From, r.RequestID, response)
}

// limiterFor finds or creates a group's limiter. It returns nil if the group has no limits, which means that
// this node or the sender has stale metadata.
func (m *Shard) limiterFor(coordinator *port.Partition, group string) *limiter {
	settings, l := m.settingsOf(group), m.limiters[group]
	if !settings.Coordinated() {
		return nil
	}
	if l == nil || l.coordinator != coordinator {
		l = &limiter{shard: m, group: group, coordinator: coordinator}
		l.Limiter = limit.New(m.Now, settings, func(id core.PartitionID) {
			m.SendMessage(&mail.Message{Kind: mail.MessageQueuePermits, From: m.Address(),
				To: m.AddressOf(id), Partition: id, Group: group})
		})
		if m.limiters == nil {
			m.limiters = map[string]*limiter{}
		}
		m.limiters[group] = l
	}
	l.Configure(settings)
	return l
}

// configureLimiters applies changed settings to the limiters, and drops those no longer needed.
func (m *Shard) configureLimiters() {
	for _, group := range slices.Sorted(maps.Keys(m.limiters)) {
		l, settings := m.limiters[group], m.settingsOf(group)
		l.Configure(settings)
		if l.Expire(); l.coordinator.Retired || !settings.Coordinated() {
			m.Wheel.Disarm(&l.timer)
			delete(m.limiters, group)
		}
	}
}

// Expire distributes permits that have become free, and logs circuit breaker changes.
func (l *limiter) Expire() {
	m := l.shard
	if l.coordinator.Retired || m.Stopping {
		return
	}
	if due := l.Advance(m.Now); due != math.MaxInt64 {
		m.Wheel.Arm(&l.timer, l, due)
	}
	if l.open == l.BreakerOpen() {
		return
	}
	if l.open = !l.open; l.open {
		m.Counts.BreakerOpened++
		m.Ports.Log.Warn("a queue group's circuit breaker opened because too many deliveries failed",
			"group", l.group)
	} else {
		m.Ports.Log.Info("a queue group's circuit breaker closed", "group", l.group)
	}
}
