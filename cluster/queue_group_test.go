package cluster

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestQueueGroupSettings(t *testing.T) {
	m := NewMetadata(Options{})
	alter := func(group, rate string, want proto.Code) {
		t.Helper()
		planned, err := m.PlanQueue(&proto.AlterQueueRequest{Group: group,
			Set: []proto.TopicConfig{{Key: "max.rate", Value: rate}}})
		if err == nil {
			c, _ := ParseCommand(AppendCommand(nil, planned))
			_, err = m.Apply(c)
		}
		if err == nil && want != proto.CodeNone || err != nil && err.Code != want {
			t.Fatalf("group %q, rate %s: %v, want %v", group, rate, err, want)
		}
	}
	m.Apply(&FeatureFinalize{core.LevelCluster})
	alter("g", "5", proto.CodeInvalidRequest)
	m.Apply(&FeatureFinalize{core.LevelQueues})
	alter("", "5", proto.CodeInvalidName)
	alter("g", "0", proto.CodeInvalidConfig)
	alter("g", "10/m", proto.CodeInvalidRequest) // release 0.2 could not read it
	alter("0", "120/m", proto.CodeNone)
	m.Apply(&FeatureFinalize{core.LevelSafeguards})
	alter("0", "10/m", proto.CodeNone)
	for i := range core.QueueGroupsConfiguredMax {
		alter(fmt.Sprint(i), "5", proto.CodeNone)
	}
	alter("g", "7", proto.CodeGroupFull)
	alter("0", "unlimited", proto.CodeNone)
	alter("g", "7", proto.CodeNone)

	restored := NewMetadata(Options{})
	if err := restored.Restore(m.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	if v := restored.View(); v.QueueGroup("0") != nil || v.QueueGroup("g").Config.RateMax != 7*core.PerSecond {
		t.Errorf("restored are %+v and %+v", v.QueueGroup("0"), v.QueueGroup("g"))
	}
}
