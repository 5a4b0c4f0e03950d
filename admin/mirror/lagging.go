package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A consumer group's offset may be below the log start. It is copied as it is, so that the group's consumers report
// the deleted messages, as they would at the source. If a group has to be moved forward instead, the mirror logs it.

// storeOffsets writes a group's offsets. Before release 0.8, a destination rejects those below its log start.
func (m *Mirror) storeOffsets(ctx context.Context, group string, offsets []pulsemq.GroupOffset) error {
	err := m.replaceOffsets(ctx, group, offsets)
	lagging := slices.DeleteFunc(slices.Clone(offsets), func(o pulsemq.GroupOffset) bool { return o.Committed >= o.LogStartOffset })
	if !errors.Is(err, pulsemq.ErrOffsetOutOfRange) || len(lagging) == 0 {
		return err
	}
	for i := range lagging {
		lagging[i].Committed = m.skipDeleted(group, &lagging[i], lagging[i].Committed)
	}
	if failure := m.replaceOffsets(ctx, group, lagging); failure != nil || len(lagging) == len(offsets) {
		return failure
	}
	return pulsemq.ErrStaleEpoch.Errorf("some offsets may not have been written") // the caller reads them again
}

// skipDeleted returns the offset, or the destination's log start if that is higher.
func (m *Mirror) skipDeleted(group string, at *pulsemq.GroupOffset, offset int64) int64 {
	if offset < at.LogStartOffset {
		m.warn("moving a group past messages that the destination doesn't have", fmt.Errorf("group %s skips the offsets %d to %d in topic %s partition %d",
			core.Quote(group), offset, at.LogStartOffset-1, core.Quote(at.Topic), at.Partition))
	}
	return max(offset, at.LogStartOffset)
}
