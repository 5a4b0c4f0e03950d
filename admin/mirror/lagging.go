package mirror

import (
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// A consumer group's offset may be below the log start. It is copied as it is, so that the group's consumers report
// the deleted messages, as they would at the source. If a group has to be moved forward instead, the mirror logs it.

// skipDeleted returns the offset, or the destination's log start if that is higher.
func (m *Mirror) skipDeleted(group string, at *pulsemq.GroupOffset, offset int64) int64 {
	if offset < at.LogStartOffset {
		m.warn("moving a group past messages that the destination doesn't have", fmt.Errorf("group %s skips the offsets %d to %d in topic %s partition %d",
			core.Quote(group), offset, at.LogStartOffset-1, core.Quote(at.Topic), at.Partition))
	}
	return max(offset, at.LogStartOffset)
}
