package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// A consumer that keeps retrying must not keep the incomplete index in memory.
func TestMarkerIsFoundAfterATemporaryReadError(t *testing.T) {
	missed := 0
	for i := range 36 {
		skip, count := i/3, 2+i%3
		x, _ := abortedLongAgo(t, tinySegments)
		x.reboot(true, x.removeIndexes)
		x.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: skip, Count: count})
		_, _ = x.visible(0, 1<<20) // it builds the indexes
		x.fs.ClearFaults()
		_, err := x.visible(0, 1<<20)
		if !errors.Is(err, errMarkerLost) {
			continue
		}
		missed++
		for range 10 * (int(indexIdleNanos/1e9) + 5) { // so often that the log never counts as idle
			x.tick(100e6)
			_, err = x.visible(0, 1<<20)
		}
		if err != nil {
			t.Fatalf("long after read %d failed, a consumer gets %v, want the records", skip, err)
		}
		x.checkAll()
	}
	if missed == 0 {
		t.Error("no read error made the index miss a marker")
	}
}
