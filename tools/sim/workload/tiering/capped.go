package tiering

import (
	"fmt"

	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/object"
)

// retentionBytes is the lowest value that retention.bytes allows.
const retentionBytes = 1 << 20

// addCappedTopic adds a topic with retention.bytes, whose batches are large enough to reach that limit.
func (r *Run) addCappedTopic() {
	t := r.newTieredTopic(1, func(t *tieredTopic) {
		r.NewProducer(t.Partitions[0]).ValueBytes = int(r.Between(40<<10, 100<<10))
	})
	t.capped, t.Expires = true, true
	t.Set("retention.bytes", retentionBytes)
}

// measureLocalBytes records the sizes on which a leader may base its next retention decision.
func (p *tieredPartition) measureLocalBytes(log *segment.Log, m *object.Manifest) {
	if p.localBytesMax = max(p.localBytesMax, log.SizeBytes()); m != nil {
		p.tailBytesMax = max(p.tailBytesMax, log.BytesFrom(m.Next))
	}
}

// objectSizes returns the size of the frames in the objects after the log start, and in the first one.
func (p *tieredPartition) objectSizes() (all, first int64) {
	if p.manifest == nil {
		return 0, 0
	}
	// checkBucket reports missing keys.
	_ = p.run.contents.walk(p.id, p.manifest.Entries, p.start, func(e *object.Entry, d *storedData) {
		if !e.IsPage() {
			if all += int64(len(d.body) - object.HeaderBytes); first == 0 {
				first = all
			}
		}
	})
	return all, first
}

// checkRetentionBytes checks that a new log start leaves at least retention.bytes.
func (p *tieredPartition) checkRetentionBytes() {
	if p.start < p.localStart {
		p.run.Count(eventRetentionBytes)
	}
	if all, _ := p.objectSizes(); max(all+p.tailBytesMax, p.localBytesMax) < retentionBytes {
		p.Fail("lost: retention starts the log at %d, which leaves %d bytes in the bucket and at most %d after them",
			p.start, all, p.tailBytesMax)
	}
}

// oversized describes a partition that would exceed retention.bytes even without its oldest object,
// which is offloaded.
func (r *Run) oversized() string {
	for _, p := range r.partitions {
		if p.tiered.capped && p.start < p.localStart {
			if all, first := p.objectSizes(); all-first >= retentionBytes {
				return fmt.Sprintf("%v keeps %d bytes in the bucket from offset %d on", p.History, all, p.start)
			}
		}
	}
	return ""
}
