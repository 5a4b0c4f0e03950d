package group_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const firstEpochOfEra1 = 1 << 40

// storeUnknownOffset gives group g an offset in partition 0, of which its coordinator knows nothing.
func (n *kafkaNode) storeUnknownOffset(epoch int64) {
	id := n.topic.Partitions[0].ID
	partition := n.Owner(id)
	var claim mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageFindGroup {
			claim = *m
		}
		return m.Kind == mail.MessageFindGroup
	}
	partition.Message(shardtest.WithOwnerEpoch(epoch, &mail.Message{Kind: mail.MessageSetOffset, From: partition.Address(),
		To: partition.Address(), Partition: id, Group: "g", Body: progress.AppendOffset(7, -1, "")}))
	n.RunUntilIdle()
	partition.Message(&mail.Message{Kind: mail.MessageResponse, RequestID: claim.RequestID})
	n.Intercept = nil
}

func (n *kafkaNode) loseHistory() {
	n.coordinator().Restored(1)
	n.coordinator().StartSurvey()
}

func (n *kafkaNode) listed() bool { return n.coordinator().ByName["g"] != nil }

func (n *kafkaNode) tryDeletion() *proto.Error {
	return n.One(n.GroupRequest("g", &proto.DeleteGroupRequest{Group: "g"})).Err
}

// createInterceptable creates a topic that is not on the coordinator's shard.
func (n *kafkaNode) createInterceptable(name string) *core.Topic {
	for ; ; name += "2" {
		if t := n.Create(name, 1); n.Owner(t.Partitions[0].ID) != n.Owner(n.GroupRequest("g", nil).Partition) {
			return t
		}
	}
}

// takeOffline moves a topic's first partition to a node that is down.
func (n *kafkaNode) takeOffline(topic *core.Topic) (bringBack func()) {
	if !shardtest.Clustered() {
		n.T.Skip("only a cluster has offline partitions")
	}
	online := topic.Partitions[0]
	topic.Partitions[0].Voters = []core.NodeID{9}
	n.Machines[0].Ports.Members.SetUnreachable([]core.NodeID{9})
	n.Intercept = func(m *mail.Message) bool { return m.Partition == online.ID }
	return func() { topic.Partitions[0], n.Intercept = online, nil }
}

func TestSurveyRecreatesALostGroup(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	n.loseHistory()
	n.pass(time.Second)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), false)
	shardtest.PowerLoss(n.Node)
	expect(t, "listed", n.listed(), true)
	expect(t, "the offset", n.offsets(mail.OffsetsFetchAll, "", 0)[0].Offset, 7)
	expect(t, "the deletion", n.tryDeletion(), nil)
	expect(t, "the offset after the deletion", n.committed(), -1)
}

func TestEndOfASurveyIsStoredForItsEra(t *testing.T) {
	n := newSplitNode(t)
	n.loseHistory()
	restored := func() *group.Coordinator {
		c := new(group.Shard).NewCoordinator(n.coordinator().Partition())
		expect(t, "loading the state", c.Restore(n.coordinator().AppendState(nil)), nil)
		return c
	}
	expect(t, "a successor must survey", restored().MayLackGroups(), true)
	n.pass(time.Second)
	c := restored()
	expect(t, "a successor must survey again", c.MayLackGroups(), false)
	c.Restored(2)
	expect(t, "another loss needs a survey", c.MayLackGroups(), true)
}

func TestSurveyWaitsForEveryPartition(t *testing.T) {
	for name, interrupt := range map[string]func(*kafkaNode) (end func()){
		"offline": func(n *kafkaNode) func() { return n.takeOffline(n.topic) },
		"silent": func(n *kafkaNode) func() {
			n.Intercept = func(m *mail.Message) bool { return m.Partition == n.topic.Partitions[0].ID }
			return func() { n.Intercept = nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newSplitNode(t)
			n.storeUnknownOffset(1)
			end := interrupt(n)
			n.loseHistory()
			n.pass(20 * time.Second)
			expect(t, "unfinished", n.coordinator().MayLackGroups(), true)
			end()
			n.pass(10 * time.Second)
			expect(t, "listed", n.listed(), true)
			expect(t, "still unfinished", n.coordinator().MayLackGroups(), false)
		})
	}
}

func TestSurveyRecreatesGroupsWhileAnotherPartitionIsOffline(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	n.takeOffline(n.createInterceptable("other"))
	n.loseHistory()
	n.pass(6 * time.Second)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), true)
	expect(t, "listed", n.listed(), true)
}

func TestSurveyDoesNotReviveADeletedGroup(t *testing.T) {
	n := newSplitNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	var requestID uint64
	var delayed []mail.Message
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageListGroups && m.Partition == n.topic.Partitions[0].ID {
			requestID = m.RequestID
		}
		if m.Kind != mail.MessageResponse || m.RequestID != requestID {
			return false
		}
		delayed = append(delayed, *m)
		return true
	}
	n.loseHistory()
	n.pass(time.Second)
	expect(t, "the deletion", n.tryDeletion(), nil)
	n.Intercept = nil
	n.Owner(n.GroupRequest("g", nil).Partition).Message(&delayed[0])
	n.pass(time.Second)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), false)
	expect(t, "listed", n.listed(), false)
}

// Only a late request of a group that was deleted after the loss can leave such an offset.
func TestSurveyIgnoresAnEpochFromAfterTheLoss(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(firstEpochOfEra1 + 1)
	n.loseHistory()
	n.pass(time.Second)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), false)
	expect(t, "listed", n.listed(), false)
}

type beforeSurveys struct{ core.View }

func (beforeSurveys) Level() core.Level { return core.LevelIntegrity - 1 }

func TestSurveyWaitsForTheUpgrade(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	m := n.Owner(n.GroupRequest("g", nil).Partition)
	view := m.Ports.View
	m.Ports.View = func() core.View { return beforeSurveys{view()} }
	n.loseHistory()
	n.pass(5 * time.Second)
	expect(t, "listed before the upgrade", n.listed(), false)
	m.Ports.View = view
	n.pass(5 * time.Second)
	expect(t, "listed after the upgrade", n.listed(), true)
}

func TestSurveyedGroupDependsOnlyOnItsOwnTopics(t *testing.T) {
	n := newSplitNode(t)
	other, late, unused := n.createInterceptable("other"), n.Create("late", 1), n.Create("unused", 1)
	n.storeUnknownOffset(1)
	bringBack := n.takeOffline(other)
	n.loseHistory()
	n.pass(6 * time.Second)
	expect(t, "recreated during the survey", n.listed() && n.coordinator().MayLackGroups(), true)
	later[mail.GroupOffsets](n, "", &mail.GroupOffsets{Op: mail.OffsetsCommit, Generation: -1,
		Offsets: []mail.GroupOffset{{Topic: late, Offset: 3}}}) // the partition has already responded
	bringBack()
	n.pass(10 * time.Second)
	check := &proto.DescribeGroupRequest{Group: "g", CheckTopics: [][16]byte{n.topic.ID, late.ID, unused.ID}}
	got := n.One(n.GroupRequest("g", check)).Body.(*proto.DescribeGroupResponse).UnusedTopics
	expect(t, "only one topic is unused", len(got) == 1 && got[0] == unused.ID, true)

	n.takeOffline(unused)
	expect(t, "offsets in all topics", len(n.offsets(mail.OffsetsFetchAll, "", 0)), 2)
	expect(t, "the deletion", n.tryDeletion(), nil)
}
