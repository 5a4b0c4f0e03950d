package main

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestALevelBelowTheFloorIsNotFinalized(t *testing.T) {
	for _, c := range []struct {
		finalized, newest core.Level
		refused           bool
	}{
		{core.LevelOperations, core.LevelFloor, true},
		{core.LevelOperations, core.LevelOperations, false}, // there is nothing to finalize
		{core.LevelFloor, core.LevelNewest, false},
	} {
		u := upgradeStatus{Finalized: uint16(c.finalized), Newest: uint16(c.newest),
			Nodes: []upgradeNode{{Node: 1, Up: true, LevelMax: uint16(c.newest)}}}
		if err := u.obstacle(); (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "full restart") {
			t.Errorf("from level %d to %d: got %v", c.finalized, c.newest, err)
		}
	}
}
