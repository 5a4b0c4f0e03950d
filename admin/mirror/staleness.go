package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The broker raises an alert when a topic's mirror.caught.up is older than its mirror.max.lag.ms. That also reveals a
// mirror that isn't running.

const (
	keyLagMax = proto.TopicConfigMirrorMaxLagMs
	// lagMaxDefault allows for a restart or a burst of messages, and keeps renewals rare. Each is a metadata change.
	lagMaxDefault = 10 * time.Minute
	// renewalsPerLagMax is how often the time is renewed within the limit.
	renewalsPerLagMax = 4
	// limitsPerInterval is how many topics have their limit read in each interval.
	limitsPerInterval = 32
)

// lagMaxOf returns a topic's own limit, or 0 if it has none.
func lagMaxOf(d *pulsemq.TopicDescription) time.Duration {
	s := setting(d, keyLagMax)
	if s.Source != pulsemq.ConfigSourceTopic {
		return 0
	}
	c, _ := core.ParseTopicConfig(map[string]string{keyLagMax: s.Value}, core.TopicConfig{})
	return c.MirrorState.LagMax
}

// renewalStep returns by how much mirror.caught.up may be out of date.
func (s *stored) renewalStep() time.Duration {
	if s.lagMax == 0 {
		return lagMaxDefault / renewalsPerLagMax
	}
	return s.lagMax / renewalsPerLagMax
}

// storeLagMax gives a topic the default limit. It waits until the stored time is recent, because an older mirror may
// have left one from the topic's creation.
func (m *Mirror) storeLagMax(ctx context.Context, topic string, s *stored) error {
	if s.lagMax != 0 || time.Since(s.caughtUp) > lagMaxDefault/2 {
		return nil
	}
	err := m.store(ctx, topic, map[string]string{keyLagMax: core.FormatDuration(lagMaxDefault)})
	if err == nil {
		s.lagMax = lagMaxDefault
	}
	return err
}

// followLimits notices a changed limit before the next check of all topics. A lower limit raises the alert until
// the time is renewed. The rounds don't do this, because describing a topic can wait for an election.
func (m *Mirror) followLimits(ctx context.Context) {
	var unread []*topic
	for ; ctx.Err() == nil; core.Sleep(ctx, m.options.Interval) {
		if len(unread) == 0 {
			unread = m.mirroringTopics()
		}
		count := min(len(unread), limitsPerInterval)
		m.readLimits(ctx, unread[:count])
		unread = slices.Delete(unread, 0, count)
	}
}

// readLimits updates the topics' limits. The rounds report a topic that can't be described.
func (m *Mirror) readLimits(ctx context.Context, topics []*topic) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	eachInParallel(parallelMax, topics, func(t *topic) {
		if d, err := m.admin.DescribeTopic(ctx, t.name); err == nil && d.ID == t.id {
			m.mu.Lock()
			defer m.mu.Unlock()
			t.stored.lagMax = lagMaxOf(&d)
		}
	})
}

// staleness returns a problem if the broker would raise its alert, or "".
func (s *stored) staleness() string {
	if s.lagMax == 0 || s.caughtUp.IsZero() || time.Since(s.caughtUp) <= s.lagMax {
		return ""
	}
	return fmt.Sprintf("the copy was last caught up at %s, and %s is %s; check that pulsectl mirror run is running and keeping up",
		s.caughtUp.Format(time.RFC3339), keyLagMax, core.FormatDuration(s.lagMax))
}
