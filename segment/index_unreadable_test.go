package segment

import (
	"errors"
	"slices"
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

func TestABadSectorWithAMarkerAffectsOnlyItsTransactions(t *testing.T) {
	for _, heals := range []int{5, 40} { // before and after the bad sector is confirmed
		x, marker := abortedLongAgo(t, tinySegments)
		name, at := x.find(marker)
		x.reboot(true, x.removeIndexes)
		x.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: name, Count: -1, Start: int64(at), End: int64(at) + 1})
		retry := func(seconds int) (err error) {
			for range seconds {
				x.tick(1e9)
				x.settle()
				_, err = x.visible(0, 1<<20)
			}
			return err
		}
		if err := retry(3); !errors.Is(err, ErrReadFailed) {
			t.Fatalf("got %v for the transaction, want a read error", err)
		}
		i := slices.IndexFunc(x.log.segments, func(g *segment) bool { return g.path == name })
		g := x.log.segments[i]
		if len(g.suspectHoles) != 1 || g.suspectHoles[0].OffsetFirst <= g.header.BaseOffset {
			t.Fatalf("got the holes %v, want one after the segment's first record", g.suspectHoles)
		}
		if offsets, _ := x.visible(g.header.BaseOffset, 1<<20); len(offsets) == 0 {
			t.Fatal("a consumer gets no records before the hole")
		}
		if offsets, err := x.visible(g.suspectHoles[0].OffsetNext, 1<<20); err != nil || len(offsets) == 0 {
			t.Fatalf("after the hole, a consumer gets %d records and %v", len(offsets), err)
		}
		if _, corrupt := errors.AsType[*CorruptError](retry(heals)); corrupt != (heals > 20) {
			t.Fatalf("after %d seconds, the transaction counts as corrupt: %t", heals, corrupt)
		}
		x.fs.ClearFaults()
		if err := retry(14); err != nil {
			t.Fatalf("the sector has been readable for 14 seconds, but a consumer gets %v", err)
		}
		x.checkAll()
	}
}
