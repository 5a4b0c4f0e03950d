package background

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
	fs, scheduler := mem.New(), NewScheduler(delayDefault, &node{}, nil)
	scheduler.Protect(0, Producers)
	f, err := scheduler.Files(fs, Copy).Create("a")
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
}
