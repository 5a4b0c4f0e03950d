package cluster

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAccessWaitsForItsLevelAndIsStored(t *testing.T) {
	m := newTestMetadata(t)
	a := &access.Alteration{By: "x", AtMs: 7, Changes: []proto.AccessChange{{Principal: "role:r"}}}
	if _, _, err := m.PlanAccess(a); err == nil {
		t.Fatal("release 0.1 could not read it")
	}
	m.Apply(&FeatureFinalize{Level: core.LevelCluster})
	planned, _, _ := m.PlanAccess(a)
	stored := AppendCommand(nil, planned)
	if got := hex.EncodeToString(stored); got != "0120"+"0000000178"+"0000000000000007"+
		strings.Repeat("00", 32)+"0000000f"+"010006726f6c653a7200"+"0000000000" {
		t.Errorf("the layout has changed: %s", got)
	}
	read, err := ParseCommand(stored)
	if err != nil {
		t.Fatal(err)
	}
	m.Apply(read)
	restored := newTestMetadata(t)
	if err := restored.Restore(m.AppendSnapshot(nil)); err != nil ||
		access.Of(restored.View()).Entry("role:r") == nil {
		t.Error("the snapshot lacks the role:", err)
	}
}
