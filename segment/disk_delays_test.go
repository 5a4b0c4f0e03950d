package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

func TestReadProbeIsTimedAndClosesItsFile(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)
	r.store.ProbeRead()
	r.until("the end of the probe", func() bool { return !r.store.probe.busy })
	if d := r.store.TakeDiskDelays(r.store.mono); d.Probe == 0 || r.store.probe.file != 0 {
		t.Errorf("got %+v and the open file %d, want a measurement and no file", d, r.store.probe.file)
	}
	if d := r.store.TakeDiskDelays(r.store.mono); d.Probe != 0 {
		t.Errorf("the probe was reported twice: %+v", d)
	}
}

func TestAFullDiskIsNotCountedAsFailingAtStartup(t *testing.T) {
	r, _ := tailFixture(t)
	fault := &mem.Fault{Kind: core.DiskWrite, Path: "topics/*.log", Err: core.ErrDiskFull}
	if _, err := r.openSpoiled(16, func() { r.fs.Inject(fault) }); err != nil {
		t.Fatal(err)
	}
	if fault.Hits() != 1 || r.store.stats.Failures != 0 {
		t.Errorf("got %d faults and %d failures, want 1 and 0", fault.Hits(), r.store.stats.Failures)
	}
}
