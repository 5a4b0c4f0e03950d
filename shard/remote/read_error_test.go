package remote_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	diskmem "github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A gap in the bucket is permanent, because the replicas then delete their own copies.
func TestATemporaryReadErrorLeavesNoGap(t *testing.T) {
	b := newBroker(t, func(*port.RemoteOptions) {}, "remote.storage.enable", "false")
	b.produce(2000) // too many to be still in memory after the restart
	b.restart()
	disk := b.Disks[0].Dir.FS
	fault := disk.Inject(&diskmem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1})
	b.set("remote.storage.enable", "true")
	for range 100 {
		b.wait(10 * time.Second)
	}
	if s := b.status(); fault.Hits() == 0 || s.LastErr == nil || s.PointIndex != 0 {
		t.Fatalf("after %d read errors, expected an error and no restore point, but got %+v", fault.Hits(), s)
	}
	if n := b.Owner(b.id).Snapshot().Store.Corruptions; n > 0 {
		t.Fatalf("the upload has reported %d unreadable ranges as corrupt", n)
	}
	disk.ClearFaults()
	b.wait(time.Minute)
	b.wantProtected()
}

func TestBrieflyGarbledReadsLeaveNoGap(t *testing.T) {
	b := newBroker(t, func(*port.RemoteOptions) {}, "remote.storage.enable", "false")
	b.produce(2000)
	b.restart()
	disk := b.Disks[0].Dir.FS
	disk.Inject(&diskmem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1, Action: diskmem.FaultFlip, Bit: 8 * 20_000})
	b.set("remote.storage.enable", "true")
	for range 10 {
		b.wait(time.Second)
	}
	if b.Owner(b.id).Snapshot().Store.Corruptions == 0 {
		t.Fatal("the upload has read no wrong bytes")
	}
	disk.ClearFaults()
	b.wait(time.Minute)
	b.wantProtected()
}

func TestUploadsPassABadSector(t *testing.T) {
	b := newBroker(t, func(*port.RemoteOptions) {}, "remote.storage.enable", "false")
	b.produce(2000)
	b.restart()
	b.Disks[0].Dir.FS.Inject(&diskmem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1, Start: 8 << 10, End: 9 << 10})
	b.set("remote.storage.enable", "true")
	b.wait(10 * time.Second)
	if s := b.status(); s.PointIndex != 0 {
		t.Fatalf("want no restore point before the bad sector is confirmed, got %+v", s)
	}
	for range 30 {
		b.wait(10 * time.Second)
	}
	if s := b.status(); s.PointIndex == 0 {
		t.Fatalf("want a restore point, got %+v", s)
	}
}
