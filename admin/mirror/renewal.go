package mirror

import (
	"context"
	"encoding/json"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A group has no members at the destination, so it expires there unless it commits. The mirror therefore
// writes unchanged offsets again. A group that the source has deleted still expires.

// renewalPeriodMax also applies if the mirror may not read the destination's offsets.retention.
const renewalPeriodMax = time.Hour

// renewal says when offsets are written again.
type renewal struct {
	period time.Duration // 0 if unknown
	at     time.Time     // when it last had all groups checked
}

func (r *renewal) isDue(o *pulsemq.GroupOffset) bool {
	return r.period > 0 && o.Committed >= 0 && time.Since(o.CommittedAt) >= r.period
}

// planRenewal makes the next checkpoint check all groups, once in each period.
func (m *Mirror) planRenewal(ctx context.Context) {
	r := &m.renewal
	if r.period == 0 && len(m.copied) > 0 {
		r.period = m.renewalPeriod(ctx)
	}
	if r.period > 0 && time.Since(r.at) >= r.period {
		m.checkGroups, r.at = true, time.Now()
	}
}

// renewalPeriod returns a fraction of the destination's offsets.retention.
func (m *Mirror) renewalPeriod(ctx context.Context) time.Duration {
	ctx, cancel := m.request(ctx)
	defer cancel()
	period := renewalPeriodMax
	brokers, _ := m.admin.Brokers(ctx)
	for _, b := range brokers {
		var settings []struct{ Key, Value string }
		if report, err := m.admin.DescribeBroker(ctx, b.NodeID, "settings", nil); err != nil || json.Unmarshal(report, &settings) != nil {
			continue
		}
		for _, s := range settings {
			if retention, err := core.ParseDuration(s.Value); s.Key == "offsets.retention" && err == nil {
				period = min(period, retention/8)
			}
		}
	}
	return period
}
