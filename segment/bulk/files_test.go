package bulk

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func TestWorkerFileKeepsItsDataAndReportsAFailedFsync(t *testing.T) {
	fs, device := mem.New(), NewDevice(delayDefault)
	device.Protect(0)
	f, err := device.Files(fs, &node{}).Create("a")
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("1234567"), 400_000)
	if n, err := f.WriteAt(want, 5); n != len(want) || err != nil {
		t.Fatalf("wrote %d bytes, %v; want %d", n, err, len(want))
	}
	got := make([]byte, 4*mib)
	if n, err := f.ReadAt(got, 5); err != io.EOF || !bytes.Equal(got[:n], want) {
		t.Fatalf("read %d bytes, %v; want the %d bytes written and EOF", n, err, len(want))
	}
	fs.Inject(&mem.Fault{Kind: core.DiskSync})
	if _, err := f.WriteAt(want, 0); !errors.Is(err, syscall.EIO) {
		t.Errorf("a write returned %v after its fsync failed, want EIO", err)
	}
	if err := f.Close(); err != nil || device.workerFiles.Load() != 0 {
		t.Errorf("Close returned %v and left %d files counted, want none", err, device.workerFiles.Load())
	}
}
