package segment

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

type holdingOwner struct {
	*storeFixtureOwner
	hold core.Offset
}

func (o holdingOwner) RetentionHold() core.Offset { return o.hold }
func (o holdingOwner) JobHold() core.Offset       { return o.hold }

// A segment exceeds the size limit on its own, and the log's owner still needs its records
// (RetentionHold). Retention removes only enough of them to meet the size limit, even if it found
// earlier that all of them have expired.
func TestSizeLimitKeepsHeldRecordsThatFit(t *testing.T) {
	const records, hold = 300, 5
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			r, o := agedFixture(t, func(o *storeFixtureOptions) {
				o.store.FlushBytes, o.store.StateBytes = 4<<10, 16<<10
			})
			for range records {
				o.append(1, 3000)
				r.settle()
				r.tick(1e6)
			}
			if restart { // the lookup then reads the file
				r.stop()
				r.start()
				o = r.reopen(16)[0]
			}
			o.log.owner = holdingOwner{o, hold}
			options := o.log.options
			options.SegmentBytes = 32 << 10
			options.RetentionBytes = o.log.segments[0].bytes() * 55 / 100
			r.store.SetOptions(o.log, options)
			for range 20 {
				r.tick(second)
			}
			if start, aged := o.log.StartOffset(), o.log.retention.expiry.offset; start != hold ||
				aged < records*9/10 {
				t.Fatalf("the log starts at %d and is too old up to %d, want %d and about %d",
					start, aged, hold, records)
			}
			for range records / 4 {
				o.append(1, 3000)
				r.settle()
				r.tick(second)
			}
			start, end := o.log.StartOffset(), o.log.EndOffset()
			if start <= hold || end-start < records*4/10 {
				t.Fatalf("the log is [%d, %d), want about %d records", start, end, records*55/100)
			}
		})
	}
}
