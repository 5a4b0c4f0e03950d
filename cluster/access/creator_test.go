package access

import "testing"

func TestOnlyTheExportingClustersStopCanBeUnmarked(t *testing.T) {
	creator := Empty.Creator(&Identity{Name: "user:a&x=1"})
	if isStopped(creator) || UnmarkStopped(StoppedCreator(creator)) != creator {
		t.Errorf("the creator %q doesn't survive a mirror that copies users", creator)
	}
	// A promoted standby exports the creator that it got from a cluster with other users.
	imported := ForeignCreator(StoppedCreator(creator))
	if got := UnmarkStopped(StoppedCreator(imported)); got != imported {
		t.Errorf("a failback turns %q into %q", imported, got)
	}
}
