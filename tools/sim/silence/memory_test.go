package silence

import (
	"runtime"
	"testing"
	"weak"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// A finished run that survives a collection counts as live, and so postpones the next collection. With a high
// GOGC, the heap of a package with many runs would then grow until the machine runs out of memory.
func TestOneCollectionFreesAFinishedRun(t *testing.T) {
	var disk weak.Pointer[mem.FS]
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		s.startTraffic()
		disk = weak.Make(s.Nodes[0].Files)
	})
	runtime.GC()
	if disk.Value() != nil {
		t.Error("a node's disk is still reachable; a sync.Pool that is a field keeps its struct for two collections")
	}
}
