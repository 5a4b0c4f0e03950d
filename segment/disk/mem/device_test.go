package mem

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestSmallWriteWaitsForAnotherDriversLargeWrite(t *testing.T) {
	fs, now := New(), &clock{}
	device := &Device{Bandwidth: pageBytes * 1e6, Latency: 20e3, SyncLatency: 50e3} // a page per µs
	options := DriverOptions{Clock: now, Device: device}
	bulk, small, o := fs.Driver(options), fs.Driver(options), &owner{}
	bulkFile, smallFile := openFor(t, bulk, o, "a"), openFor(t, small, o, "b")

	bulk.Submit(&core.DiskOp{Kind: core.DiskWrite, File: bulkFile, Buf: aligned(1, 100*pageBytes),
		Owner: o})
	small.Submit(&core.DiskOp{Kind: core.DiskWrite, File: smallFile, Buf: aligned(2, pageBytes),
		Owner: o, Next: &core.DiskOp{Kind: core.DiskSync, File: smallFile, Owner: o}})
	var out [2]*core.DiskOp
	for _, want := range []int64{121e3, 171e3} { // the write, then its sync
		if now.now, _ = small.Due(); now.now != want || small.Reap(out[:]) != 1 {
			t.Fatalf("the next operation is due at %d ns, want exactly one at %d ns", now.now, want)
		}
	}
	if due, _ := bulk.Due(); due != 120e3 {
		t.Errorf("the large write is due at %d ns, want 120000", due)
	}
	if device.Writes != 2 || device.BytesWritten != 101*pageBytes || device.Syncs != 1 {
		t.Errorf("counted %+v, want 2 writes of 101 pages in total and 1 sync", *device)
	}
}

func TestCostOfACommitAfterOtherRequests(t *testing.T) {
	const page = 1000 // bytes, and nanoseconds on the medium
	large := Request{Kind: core.DiskWrite, Bytes: 100 * page}
	for _, c := range []struct {
		name                 string
		device               Device
		before               Request
		beforeEnds, commitAt int64
	}{
		{"a sync drains the cache", Device{CacheBytes: 1000 * page}, large, 0, 101 * page},
		{"the cache is bounded", Device{CacheBytes: 30 * page}, large, 70 * page, 101 * page},
		{"FUA overtakes the cache", Device{CacheBytes: 1000 * page, FUA: true}, large, 0, page},
		{"requests are limited", Device{IOPS: 1000}, large, 100 * page, 1e6},
		{"metadata is written", Device{MetadataBytes: 8 * page}, Request{Kind: core.DiskSyncDir}, 8 * page, 9 * page},
		{"discards occupy the disk", Device{DiscardBandwidth: 10e9, AllocateLatency: 5},
			Request{Kind: core.DiskTruncate, Bytes: 100 * page}, 10*page + 5, 11 * page},
	} {
		c.device.Bandwidth = 1e9
		before := c.device.Start(c.before, 0)
		commit := c.device.Start(Request{Kind: core.DiskWrite, Bytes: page, Sync: true}, 0)
		if before != c.beforeEnds || commit != c.commitAt {
			t.Errorf("%s: the requests end at %d and %d ns, want %d and %d", c.name, before, commit, c.beforeEnds, c.commitAt)
		}
	}
}
