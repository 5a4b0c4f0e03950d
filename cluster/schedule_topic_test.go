package cluster

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAScheduleTopicFollowsItsTopic(t *testing.T) {
	m, name, id := NewMetadata(Options{}), proto.ScheduleTopic("t"), core.TopicID{1}
	m.Apply(&NodeRegister{Node: 1, DirectoryID: [16]byte{1}})
	m.Apply(&FeatureFinalize{Level: core.LevelCluster})
	m.Apply(&TopicCreate{Topic: id, Name: "t", Partitions: 2, Replicas: 1, Leader: 1})
	if _, err := m.PlanAutoCreate(name, core.TopicID{2}, Rules{Node: 1}); err == nil {
		t.Fatal("it is planned at a level whose releases cannot read it")
	}
	m.Apply(&FeatureFinalize{Level: core.LevelQueues})
	create, err := m.PlanAutoCreate(name, core.TopicID{2}, Rules{Node: 1})
	if err != nil {
		t.Fatal(err)
	}
	m.Apply(create)
	m.Apply(&FactorSet{Topic: id, Replicas: 3})
	if got := m.View().TopicByName(name).Replicas; got != 3 {
		t.Errorf("its factor is %d", got)
	}
	m.Apply(&TopicDelete{Topic: id})
	if _, err := m.Apply(create); err == nil || m.Partitions() != 0 {
		t.Errorf("without its topic: %v, %d partitions", err, m.Partitions())
	}
}
