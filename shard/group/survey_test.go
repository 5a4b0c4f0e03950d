package group_test

import (
	"strings"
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

func TestSurveyWaitsForRoom(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	c := n.coordinator()
	filler := c.Add(group.New(strings.Repeat("x", core.GroupsBytesMax-128), group.Queue, 0, c.StampMillis()))
	n.loseHistory()
	n.pass(5 * time.Second)
	expect(t, "listed without room", n.listed(), false)
	expect(t, "unfinished", c.MayLackGroups(), true)
	expect(t, "the offset meanwhile", n.offsets(mail.OffsetsFetch, "", 0, -1)[0].Offset, 7)

	c.Remove(filler)
	n.pass(5 * time.Second)
	expect(t, "listed", n.listed(), true)
	expect(t, "still unfinished", c.MayLackGroups(), false)
}

// changeLeader deposes the coordinator of group g, and then elects this node again.
func (n *kafkaNode) changeLeader() {
	if !shardtest.Clustered() {
		shardtest.PowerLoss(n.Node)
		return
	}
	old := n.coordinator().Partition()
	groups, epoch := n.View.TopicByName(core.GroupsTopic), old.LeaderEpoch()
	n.Depose(groups, old.Number)
	n.pass(time.Second)
	if !old.Retired {
		n.T.Fatal("the coordinator still leads")
	}
	groups.Partitions[old.Number].LeaderEpoch = epoch + 2
	n.Configure(old.ID, groups)
	n.pass(time.Second)
}

func TestNextLeaderFinishesASurvey(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	expect(t, "logging the loss", n.coordinator().LogEra(1), nil)
	n.pass(time.Second)
	queries, silent := 0, true
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind != mail.MessageListGroups || m.Partition != n.topic.Partitions[0].ID {
			return false
		}
		queries++
		return silent
	}
	shardtest.PowerLoss(n.Node)
	n.pass(time.Second)
	expect(t, "waiting for the partition", queries > 0 && !n.listed(), true)

	n.changeLeader()
	silent = false
	n.pass(10 * time.Second)
	expect(t, "listed", n.listed(), true)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), false)

	queries = 0
	shardtest.PowerLoss(n.Node)
	n.pass(10 * time.Second)
	expect(t, "queries after another restart", queries, 0)
	expect(t, "listed after another restart", n.listed(), true)
}

func TestSurveyIgnoresAGroupThatWasDeletedBeforeTheLoss(t *testing.T) {
	n := newSplitNode(t)
	n.offsets(mail.OffsetsCommit, "", -1, 7)
	expect(t, "the deletion", n.tryDeletion(), nil)
	n.loseHistory()
	n.pass(time.Second)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), false)
	expect(t, "listed", n.listed(), false)
}

// A queue group has only an offset in a partition until a worker has leased from it.
func TestFirstClientDecidesTheKindOfAGroupWithOnlyOffsets(t *testing.T) {
	for first, second := range map[group.Kind]group.Kind{group.Queue: group.Stream, group.Stream: group.Queue} {
		n := newSplitNode(t)
		join := func(kind group.Kind) *proto.Error {
			return n.One(n.GroupRequest("g", &proto.JoinGroupRequest{Group: "g", MemberID: "a", Kind: proto.GroupKind(kind),
				Topics: []string{n.topic.Name}, SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 10_000})).Err
		}
		n.storeUnknownOffset(1)
		n.loseHistory()
		n.pass(2 * time.Minute) // a sweep starts the offset index
		shardtest.PowerLoss(n.Node)
		expect(t, "the first join", join(first), nil)
		shardtest.PowerLoss(n.Node)
		shardtest.WantCode(t, join(second), proto.CodeGroupKindMismatch)
		expect(t, "the offset", n.committed(), 7)
	}
}

func TestSurveyCorrectsTheKindOnceAQueuesPartitionResponds(t *testing.T) {
	n := newSplitNode(t)
	n.storeUnknownOffset(1)
	jobs := n.createInterceptable("jobs")
	n.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageFindGroup }
	n.Worker(jobs.Partitions[0].ID, 1).Lease(0)
	n.Intercept = func(m *mail.Message) bool {
		return m.Kind == mail.MessageFindGroup || m.Partition == jobs.Partitions[0].ID
	}
	n.loseHistory()
	n.pass(6 * time.Second)
	expect(t, "listed", n.listed(), true)
	n.Intercept = nil
	n.pass(10 * time.Second)
	shardtest.PowerLoss(n.Node)
	expect(t, "the kind", n.coordinator().ByName["g"].Kind, group.Queue)
}

func TestSurveyDoesNotWaitForPartitionsThatGoOfflineDuringAPass(t *testing.T) {
	n := newSplitNode(t)
	if !shardtest.Clustered() {
		t.Skip("only a cluster has offline partitions")
	}
	n.storeUnknownOffset(1)
	wide := n.Create("wide", 100)
	failing := wide.Partitions[50:]
	n.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageListGroups {
			for i := range failing {
				failing[i].Voters = []core.NodeID{9}
			}
			n.Machines[0].Ports.Members.SetUnreachable([]core.NodeID{9})
		}
		return m.Kind == mail.MessageListGroups && m.Partition >= failing[0].ID
	}
	n.loseHistory()
	n.pass(time.Second)
	expect(t, "listed", n.listed(), true)
	expect(t, "unfinished", n.coordinator().MayLackGroups(), true)
}
