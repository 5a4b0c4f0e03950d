package netio

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// unlistedGroupView has a queue group with the dead-letter topic "dead". No topic lists that group in queue.groups.
type unlistedGroupView struct{ policyView }

func (unlistedGroupView) Level() core.Level { return core.LevelNewest }
func (unlistedGroupView) QueueGroups(yield func(*core.QueueGroup) bool) {
	g, _ := core.ParseQueueGroup("g", map[string]string{proto.TopicConfigDeadLetterTopic: "dead"})
	yield(g)
}
func (unlistedGroupView) TopicByName(name string) *core.Topic {
	t := *testTopic
	t.Name, t.Config.Queue.Groups = name, "other"
	return &t
}

// A group that has started keeps running after it is removed from queue.groups.
func TestAnUnlistedGroupsDeadLettersCountAsReadable(t *testing.T) {
	g := newGuardedFixture(proto.AccessQuota{})
	policy, _ := access.NewPolicy([]access.Entry{{Name: "token:a", Grants: []access.Grant{
		{Right: proto.RightConsume, Name: "dead"}, {Right: proto.RightConsume, Name: "shop"}}}})
	g.views.Publish(unlistedGroupView{policyView{policy: policy}})
	c, _, _ := g.connect(true)
	for _, key := range failureSettings {
		set := []proto.TopicConfig{{Key: key, Value: "1"}}
		if err := c.AllowSettings("payroll", set); err == nil || err.Code != proto.CodeNotAllowed {
			t.Errorf("%s without consume on the topic: got %v, want a denial", key, err)
		}
		if err := c.AllowSettings("shop", set); err != nil {
			t.Errorf("%s with consume on the topic: %v", key, err)
		}
	}
}
