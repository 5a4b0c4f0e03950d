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

func TestAPauseWorksAtTheLimitOfGroupsWithSettings(t *testing.T) {
	m := NewMetadata(Options{})
	alter := func(group, key, value string, fits bool) {
		t.Helper()
		if _, err := m.Apply(&QueueAlter{group, []Setting{{key, value}}}); fits != (err == nil) ||
			err != nil && err.Code != proto.CodeGroupFull {
			t.Fatalf("group %q, %s=%s: got %v, want it to fit: %v", group, key, value, err, fits)
		}
	}
	m.Apply(&FeatureFinalize{core.LevelOperations})
	for i := range core.QueueGroupsConfiguredMax {
		alter(fmt.Sprint(i), "filter", "key=a", true)
	}
	alter("g", "paused", "true", false) // release 0.5 would reject it
	m.Apply(&FeatureFinalize{core.LevelRecovery})
	alter("g", "paused", "true", true)
	alter("g", "filter", "key=a", false)
	alter("0", "paused", "true", true)
	for i := range 2000 {
		alter(fmt.Sprint("paused", i), "paused", "true", i < 1999)
	}
	restored := NewMetadata(Options{})
	if err := restored.Restore(m.AppendSnapshot(nil)); err != nil || !restored.View().QueueGroup("g").Config.Paused {
		t.Fatalf("a snapshot has lost the pause; the error is %v", err)
	}
	alter("g", "paused", "false", true)
}
