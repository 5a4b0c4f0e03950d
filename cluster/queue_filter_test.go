package cluster

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Release 0.3 can't apply a command that names the setting, even with its default value.
func TestFilterNeedsItsFeatureLevel(t *testing.T) {
	for _, r := range []*proto.AlterQueueRequest{
		{Group: "g", Set: []proto.TopicConfig{{Key: "filter", Value: "key=a"}}},
		{Group: "g", Unset: []string{"filter"}},
	} {
		m := NewMetadata(Options{})
		m.Apply(&FeatureFinalize{core.LevelMirroring})
		if _, err := m.PlanQueue(r); err == nil || err.Code != proto.CodeInvalidRequest {
			t.Errorf("%+v at level 8: got %v, want INVALID_REQUEST", r, err)
		}
		m.Apply(&FeatureFinalize{core.LevelJobs})
		if _, err := m.PlanQueue(r); err != nil {
			t.Errorf("%+v at level 9: %v", r, err)
		}
	}
}
