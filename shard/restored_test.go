package shard

import (
	"encoding/binary"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/queue/window"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// A partition loses committed entries twice in a row, and is restored from the same outdated state
// each time. Its counters must still never repeat a value.
func TestRestoredFrameNeverRepeatsACounter(t *testing.T) {
	for topic, counter := range map[string]func(p *partition) uint64{
		core.GroupsTopic: func(p *partition) uint64 { return binary.BigEndian.Uint64(p.AppendState(nil)) },
		"__pulsemq.scheduled.later": func(p *partition) uint64 {
			return uint64(existing[*schedule.Scheduler](&p.partitionState).Table.Sequence)
		},
		"jobs": func(p *partition) uint64 { return p.committedOffsets().Table.Window("workers").Identity() },
	} {
		seen := map[uint64]core.Term{}
		for _, epoch := range []core.Term{3, 3 + core.LeaderEpochGap, 3 + 2*core.LeaderEpochGap} {
			m := registered()
			before, after := newPartition(m, 2, &core.Topic{Name: topic}, 0), newPartition(m, 2, &core.Topic{Name: topic}, 0)
			if topic == "jobs" {
				before.partBySection(sectionQueues)
				before.committedOffsets().Table.ApplyQueue("workers", window.Header{Owner: 1},
					[]window.Op{{Kind: window.Begin, Identity: 7}})
			}
			before.Replay(&format.FrameHeader{Kind: format.FrameMembership, Term: epoch},
				format.AppendOpening(nil, []core.NodeID{1}, epoch > 3))
			if err := after.Restore(before.AppendState(nil)); err != nil {
				t.Fatal(err)
			}
			if earlier, repeated := seen[counter(after)]; repeated {
				t.Errorf("%s: epochs %d and %d both continue with %d", topic, earlier, epoch, counter(after))
			}
			seen[counter(after)] = epoch
		}
	}
}
