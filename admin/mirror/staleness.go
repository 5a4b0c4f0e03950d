package mirror

import (
	"context"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The broker raises an alert when a topic's mirror.caught.up is older than its mirror.max.lag.ms. That also reveals a
// mirror that isn't running. Mirrors before release 0.8 don't renew the time, but they set no limit either.

const (
	keyLagMax = proto.TopicConfigMirrorMaxLagMs
	// lagMaxDefault allows for a restart or a burst of messages, and keeps renewals rare. Each is a metadata change.
	lagMaxDefault = 10 * time.Minute
	// renewalsPerLagMax is how often the time is renewed within the limit.
	renewalsPerLagMax = 4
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
	done, err := m.storeAtLevel13(ctx, topic, map[string]string{keyLagMax: core.FormatDuration(lagMaxDefault)})
	if done {
		s.lagMax = lagMaxDefault
	}
	return err
}

// staleness returns a problem if the broker would raise its alert, or "".
func (s *stored) staleness() string {
	if s.lagMax == 0 || s.caughtUp.IsZero() || time.Since(s.caughtUp) <= s.lagMax {
		return ""
	}
	return fmt.Sprintf("the copy was last caught up at %s, and %s is %s; check that pulsectl mirror run is running and keeping up",
		s.caughtUp.Format(time.RFC3339), keyLagMax, core.FormatDuration(s.lagMax))
}
