package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// An index that has missed a marker would make intact transactions look corrupt.
func TestMarkerIsFoundAfterATemporaryReadError(t *testing.T) {
	failed := 0
	for i := range 36 {
		skip, count := i/3, 2+i%3
		x, _ := abortedLongAgo(t, tinySegments)
		x.reboot(true, x.removeIndexes)
		x.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: skip, Count: count})
		if _, err := x.visible(0, 1<<20); errors.Is(err, ErrReadFailed) { // it builds the indexes
			failed++
		} else if err != nil {
			t.Fatalf("when read %d fails, a consumer gets %v, want a read error", skip, err)
		}
		x.fs.ClearFaults()
		if _, err := x.visible(0, 1<<20); err != nil {
			t.Fatalf("after read %d failed, a consumer gets %v, want the records", skip, err)
		}
		x.checkAll()
	}
	if failed == 0 {
		t.Error("no read error reached the consumer")
	}
}
