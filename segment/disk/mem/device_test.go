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
