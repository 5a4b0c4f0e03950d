package peer

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// leveledView is metadata at a feature level.
type leveledView struct {
	*clusterView
	epoch uint64
	level core.Level
}

func (v *leveledView) Epoch() uint64     { return v.epoch }
func (v *leveledView) Level() core.Level { return v.level }

func TestThePreviousReleaseLinksOnlyAtItsOwnLevel(t *testing.T) {
	for _, c := range []struct {
		name  string
		epoch uint64
		level core.Level
		links bool
	}{
		{"before joining", 0, core.LevelFirst, true},
		{"before the raise", 1, core.LevelFloor - 1, false},
		{"during a rolling upgrade", 1, core.LevelFloor, true},
		{"at the newest level", 1, core.LevelNewest, false},
	} {
		n := new(routerNet).start(1, "a:1", &leveledView{viewOf("1", "a:1", "b:1"), c.epoch, c.level})
		for newest, want := range map[core.Level]bool{core.LevelFloor - 1: false, core.LevelFloor: c.links, core.LevelNewest: true} {
			rejection := n.Peers.Self.Check(&link.Hello{Node: 2, DirectoryID: [16]byte{2}, Link: link.Control,
				Levels: link.Levels{Oldest: core.LevelCluster, Newest: newest}})
			if (rejection == nil) != want {
				t.Errorf("%s, a peer of level %d gets the rejection %v", c.name, newest, rejection)
			}
		}
	}
}
