package segment

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// A journal file that has lost both its header and its first group is not mistaken for a new file:
// its later groups are still found.
func TestJournalHeaderAndFirstGroupLost(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	for range 20 {
		o.append(2, 300)
		r.settle()
	}
	end, history := o.log.DurableOffset(), o.history
	name := r.store.journal.live[0].path
	r.patch(name, 754, make([]byte, core.DiskAlignment))
	r.kill(1)
	o = r.open(16)
	o.history = history
	r.store.Start()
	if got := o.log.EndOffset(); got < end {
		t.Fatalf("the log ends at %d, %d was acknowledged", got, end)
	}
	if r.store.stats.JournalCorruptions == 0 {
		t.Error("the damage is not told")
	}
}

// A free journal file holds no live data, so it is restored to full size whatever its length.
func TestFreeJournalFileOfOddLength(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)
	r.settle()
	name := r.store.journal.free[len(r.store.journal.free)-1].path
	f, err := r.fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(10_971); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	f.Close()
	r.kill(1)
	o := r.open(16)
	r.store.Start()
	for range 20 {
		o.append(1, 100)
		r.settle()
	}
	if n := len(r.readAll(name)); n != datadir.JournalFileBytesMin {
		t.Fatalf("%s has %d bytes, want %d", name, n, datadir.JournalFileBytesMin)
	}
}

func TestTruncatedJournalFileStopsTheStartup(t *testing.T) {
	for _, size := range []int64{0, 5 * core.DiskAlignment, 5*core.DiskAlignment + 100} {
		r := newFixture(t, nil)
		o := r.serve(16)[0]
		for range 10 {
			o.append(1, 100)
			r.settle()
		}
		file := r.store.journal.current
		r.fs = r.fs.Kill(1)
		resize := func(size int64) {
			f, err := r.fs.Open(file.path)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(f.Truncate(size), f.Close()); err != nil {
				t.Fatal(err)
			}
		}
		resize(size)
		if sum, err := inspect.Verify(r.fs, inspect.NewReport(io.Discard, false)); err != nil || sum.Healthy() {
			t.Errorf("%d bytes: verify finds no corruption (error %v)", size, err)
		}
		if err := r.tryStart(); err == nil || !strings.Contains(err.Error(), "was truncated") {
			t.Fatalf("%d bytes: the startup returns %v, want it to report the truncation", size, err)
		}
		resize(file.bytes) // the operator accepts the loss
		r.start()
	}
}
