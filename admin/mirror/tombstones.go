package mirror

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Compaction removes a tombstone no sooner than delete.retention.ms after it was written. If the mirror
// was caught up more recently than that, it has missed none. Otherwise, any gap in the source's offsets
// may have been a tombstone for a key that the destination still has.

// forever is the tombstone retention of a topic that is not compacted.
const forever = time.Duration(math.MaxInt64)

// tombstoneRetention returns how long a topic with the given settings keeps its tombstones at least.
func tombstoneRetention(settings map[string]string) time.Duration {
	const key = "delete.retention.ms"
	wanted := wantedSettings(settings)
	if !compacts(wanted[keyPolicy]) {
		return forever
	}
	c, _ := core.ParseTopicConfig(map[string]string{key: wanted[key]}, core.TopicConfig{TombstoneRetention: core.Day})
	return c.TombstoneRetention
}

// progress tracks when a partition was last caught up. A partition that always lags a little counts as
// caught up to the time of a watermark once it has copied that watermark.
type progress struct {
	caughtUp time.Time // zero if unknown
	goal     int64
	goalAt   time.Time // zero if there is no goal
}

// note records a watermark that was requested at the given time. next is the destination's end.
func (g *progress) note(next, watermark int64, at time.Time) {
	if !g.goalAt.IsZero() && next >= g.goal {
		g.advance(g.goalAt)
		g.goalAt = time.Time{}
	}
	if next >= watermark {
		g.advance(at)
	} else if g.goalAt.IsZero() {
		g.goal, g.goalAt = watermark, at
	}
}

func (g *progress) advance(to time.Time) {
	if to.After(g.caughtUp) {
		g.caughtUp = to
	}
}

// caughtUpToStore returns when all of a topic's partitions were caught up, and whether that
// is enough later than the stored time to be worth a write. The caller holds Mirror.mu.
func (t *topic) caughtUpToStore(stepMin time.Duration) (at time.Time, due bool) {
	for i, p := range t.partitions {
		if i == 0 || p.progress.caughtUp.Before(at) {
			at = p.progress.caughtUp
		}
	}
	return at, !at.IsZero() && at.Sub(t.stored.caughtUp) > min(max(t.tombstones/10, stepMin), t.stored.renewalStep())
}

// checkTombstones records a divergence if a response may lack a tombstone. data is the response, which
// committedBatches has parsed up to the offset next.
func (m *Mirror) checkTombstones(ctx context.Context, p *partition, data []byte, next int64) error {
	m.mu.Lock()
	if p.blank { // there is no key that a tombstone could delete
		p.progress.advance(time.Now())
	}
	caughtUp, retention := p.progress.caughtUp, p.topic.tombstones
	m.mu.Unlock()
	// The monotonic clock stops while the machine is suspended, and the wall clock can be set back.
	behind := max(time.Since(caughtUp), time.Since(caughtUp.Round(0)))
	if p.blank || retention == forever || behind <= retention {
		p.warnedOfTombstones = false
		return nil
	}
	gap, found := firstGap(data, p.next, next)
	if !found || p.warnedOfTombstones {
		return nil
	}
	text := fmt.Sprintf("tombstones at or after offset %d may be missing, because the mirror was behind for longer than the source's delete.retention.ms (%s), so deleted keys may still exist here",
		gap, core.FormatDuration(retention))
	if err := m.noteDivergence(ctx, p, text, false); err != nil {
		return err
	}
	p.warnedOfTombstones = true
	m.options.Log.Warn("the source may have removed tombstones before they were copied; to be sure, delete the topic at the destination, but back it up first",
		"topic", p.key.topic, "partition", p.key.number, "first_offset", gap)
	return nil
}

// firstGap returns the first offset in [from, next) at which the source may have removed a record.
// Transaction markers and aborted records are not gaps.
func firstGap(data []byte, from, next int64) (offset int64, found bool) {
	for from < next {
		size, _ := proto.BatchBytes(data)
		b := proto.Batch(data[:size])
		if data = data[size:]; b.NextOffset() <= from {
			continue
		}
		if b.BaseOffset() > from || int64(b.Count()) < b.NextOffset()-b.BaseOffset() || isFiller(b) {
			return from, true
		}
		from = b.NextOffset()
	}
	return 0, false
}
