package restore

import (
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// expiredAge returns the age of the oldest message that a source has kept and that retention would now
// delete, or 0 if there is none.
func (p *partition) expiredAge(s *source) time.Duration {
	c := &p.topic.Config
	oldest, newest := s.AppendTimes()
	if oldest == 0 || c.Cleanup == core.CleanupCompact {
		return 0
	}
	age, outage := p.Now.Sub(time.Unix(0, oldest)), p.Now.Sub(time.Unix(0, newest))
	if age <= c.RetentionTime {
		return 0
	}
	return min(age, c.RetentionTime+max(outage, 0)) // older messages had expired before the outage
}

// extendRetention raises the topics' retention.ms as the options ask.
func (x *execution) extendRetention(state *cluster.Metadata) error {
	for _, t := range x.Topics {
		retention, before := x.options.Retention, t.Config.RetentionTime
		if core.TopicReserved(t.Name) || !t.HasPoints() {
			continue
		}
		if age := x.expiredAges[t.ID]; retention == "" && x.options.KeepExpired && age > 0 {
			// Consumers get another retention period to catch up, or a day if that is less.
			retention = core.FormatDuration((age + min(before, core.Day)).Truncate(time.Hour) + time.Hour)
			x.Warnings = append(x.Warnings, Warning{Topic: t.Name, Partition: -1, Text: fmt.Sprintf(
				"Its retention.ms is raised to %s, because messages have expired since the restore point. Once they are consumed, run: pulsectl topic alter %s --config retention.ms=%s",
				retention, t.Name, core.FormatDuration(before))})
		}
		if retention == "" {
			continue
		}
		if err := state.ExtendRetention(t.ID, retention); err != nil {
			return fmt.Errorf("cannot extend the retention of topic %s: %w", core.Quote(t.Name), err)
		}
	}
	return nil
}
