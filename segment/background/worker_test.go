package background

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestAwaitedJobIsPacedUntilItIsOverdue(t *testing.T) {
	n := &node{}
	s := NewScheduler(delayDefault, n, func(nanos int64) { n.now += nanos })
	reads := 0
	file, _ := s.AwaitedFiles(cachedFS{wait: func(core.DiskOpKind, int) { reads++ }}, Read).Open("a")
	for _, want := range []int{16, 1} {
		s.Protect(n.now, 0)
		if _, _ = file.ReadAt(buffer[:mib], 0); reads != want {
			t.Errorf("after %d ns, 1 MiB took %d reads, want %d", n.now, reads, want)
		}
		n.now, reads = n.now+4*overdueNanos, 0
	}
}
