package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestFullBuffersAdmitALimitedNumberOfEntriesWithoutRecords(t *testing.T) {
	for buffer, cacheBytes := range map[string]int64{"shard": 1 << 20, "log": 4 * logDirtyBytesMax} {
		t.Run(buffer, func(t *testing.T) {
			r := newFixture(t, func(o *storeFixtureOptions) { o.store.CacheBytes = cacheBytes })
			o := r.serve(16)[0]
			large := makeBatch(1, 900<<10, 1000, 1)
			for round := range 2 {
				var err error
				for err == nil {
					err = o.tryAppendBatch(large, 1, core.DurabilitySync)
				}
				if err := o.tryAppend(1, 1, core.DurabilitySync); !errors.Is(err, ErrStoreBusy) {
					t.Fatalf("round %d: a small batch gets %v, want %v", round, err, ErrStoreBusy)
				}
				if err := o.tryAppendBatch(proto.AppendEmptyBatch(nil, 0, 1, 0), 1, core.DurabilitySync); err != nil {
					t.Fatalf("round %d: an empty batch gets %v", round, err)
				}
				payload := make([]byte, 1000)
				const least, most = headroomBytes / 2000, (headroomBytes + tailBytesMax) / 1000
				admitted := 0
				for admitted <= most && r.store.AppendControl(o.log, format.FrameState, payload, core.DurabilitySync, true) == nil {
					admitted++
				}
				if admitted < least || admitted > most {
					t.Fatalf("round %d: %d control entries were admitted, want %d to %d", round, admitted, least, most)
				}
				r.settle()
			}
		})
	}
}

func TestSlowFollowersLeaveRoomForEntriesWithoutRecords(t *testing.T) {
	r := newReplica(t, func(*storeFixtureOptions) {})
	r.lead(1)
	for r.tryAppend(900<<10) == nil {
		r.settle()
	}
	if got := r.log.replica.unapplied.uncommittedBytes; got < uncommittedBytesMax {
		t.Fatalf("a batch is rejected with only %d uncommitted bytes", got)
	}
	if err := r.store.AppendControl(r.log, format.FrameState, make([]byte, 100), core.DurabilitySync, true); err != nil {
		t.Error(err)
	}
}
