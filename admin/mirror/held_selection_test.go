package mirror

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// wantJoin checks whether the broker lets a consumer group subscribe to the topic jobs.
func (s *fixture) wantJoin(group string, want bool) {
	s.t.Helper()
	request := kmsg.NewPtrJoinGroupRequest()
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"jobs"}}
	request.Group, request.ProtocolType, request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = group, "consumer", 10_000, 10_000
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	client := s.kafkaClient()
	_, _ = s.admin.DescribeGroup(s.ctx, group) // waits for the coordinator
	response, err := request.RequestWith(s.ctx, client.SeedBrokers()[0])
	must(s.t, err)
	if err := kerr.ErrorForCode(response.ErrorCode); errors.Is(err, kerr.MemberIDRequired) != want {
		s.t.Errorf("the join of group %s got %v, want it to be accepted: %v", group, err, want)
	}
}

func TestTheBrokerHoldsANewGroupWhileNoMirrorRuns(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a")
	destination.commitElsewhere()
	runBriefly := func(o Options) {
		m := runMirror(source, destination, o)
		m.awaitCheckpoint()
		m.stop()
	}
	standby := Options{Groups: Select(nil, []string{"local*"})}
	runBriefly(standby)
	destination.wantJoin("new", false)
	destination.wantJoin("local-cache", true)

	runBriefly(Options{Groups: Select(nil, []string{"reader"})})
	destination.wantJoin("reader", true)

	runBriefly(standby)
	destination.wantJoin("newer", false)
	destination.force()
	destination.wantJoin("newer", true)
}

// commitElsewhere makes a broker start its coordinators.
func (s *fixture) commitElsewhere() {
	s.create("elsewhere", 1)
	s.commit("local-elsewhere", "elsewhere", 0)
}

func TestAMirrorKeepsTheMembersOfAGroupThatAnyTopicHasReleased(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.create("events", 1) // the mirror checks this topic first
	source.commit("started", "jobs", 0)
	m := newMirror(source, destination, Options{})
	m.mode = modeRun
	must(t, m.updateTopics(source.ctx, true))
	_, err := destination.admin.AlterTopic(destination.ctx, "jobs", pulsemq.TopicChange{Set: map[string]string{keyReleased: "started"}})
	must(t, err)
	destination.join("started", "jobs")
	must(t, m.holdGroups(source.ctx, nil))
	d, err := destination.admin.DescribeGroup(destination.ctx, "started")
	if must(t, err); len(d.Members) != 1 {
		t.Error("the mirror has removed the consumer, because another topic still holds its group")
	}
}

// checkTopics starts a mirror that has checked its topics, but copies nothing.
func checkTopics(source, destination *fixture) *testMirror {
	m := newMirror(source, destination, Options{})
	m.mode = modeRun
	must(source.t, m.updateTopics(source.ctx, true))
	return m
}

func TestNoGroupIsReleasedBeforeThePromotion(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b", "c")
	source.commit("billing", "jobs", 1)
	waiting := destination.startConsumer("billing", pulsemq.GroupTopics("jobs"))
	m := runMirror(source, destination, Options{})
	destination.awaitBounds("jobs", "0-3")
	for offset := int64(1); offset <= 2; offset++ { // the group has no consumers at the source
		source.commit("billing", "jobs", offset)
		destination.awaitCommitted("billing", "jobs", offset)
		m.awaitCheckpoint()
		destination.wantJoin("billing", false)
	}
	m.stop()
	destination.force()
	waiting.await(t, "billing", "c")
}

func TestHoldingGroupsDoesNotNeedTheOperatePermission(t *testing.T) {
	source, destination := startFixture(t), startSecured(t)
	source.create("jobs", 1)
	source.commit("billing", "jobs", 0)
	destination.addUser("mirror")
	for _, right := range []proto.Right{proto.RightManage, proto.RightProduce, proto.RightConsume} {
		destination.alter(pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:mirror", Grant: &pulsemq.Grant{Right: right, Name: "jobs"}})
	}
	m := newMirror(source, destination.fixture, Options{})
	m.admin = processtest.Connect(t, destination.address, pulsemq.ClientUser("mirror", password("mirror"))).Admin()
	if _, err := m.admin.DescribeCluster(source.ctx); !errors.Is(err, pulsemq.ErrNotAllowed) {
		t.Fatalf("got %v, want a user that may not read the feature level", err)
	}
	m.run(source.ctx)
	destination.awaitBounds("jobs", "0-0")
	destination.wantHeld("billing", true)
}

// wantHeld checks whether the topic jobs holds a group.
func (s *fixture) wantHeld(group string, want bool) {
	s.t.Helper()
	d, err := s.admin.DescribeTopic(s.ctx, "jobs")
	if must(s.t, err); holdsNow(&d, group) != want {
		s.t.Errorf("want group %s to be held: %v", group, want)
	}
}

func TestAnExistingMirrorHoldsAllButTheExcludedGroupsBeforeItIsCopied(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	destination.create("jobs", 1, keyMirror+"=true", keyHeld+"=moved,workers")
	m := newMirror(source, destination, Options{Groups: Select(nil, []string{"moved"})})
	m.mode = modeRun
	must(t, m.updateTopics(source.ctx, true))
	destination.wantHeld("workers", true)
	destination.wantHeld("new", true)
	destination.wantHeld("moved", false)
}

func TestTwoMirrorsWithOtherPatternsBothHoldTheirGroups(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	for _, group := range []string{"first", "second"} {
		source.commit(group, "jobs", 0)
		runMirror(source, destination, Options{Groups: Select([]string{group}, nil)}).awaitCheckpoint()
	}
	destination.awaitSetting("jobs", keyHeld, "first")
	destination.wantHeld("second", true)
	destination.wantHeld("neither", false)
}

// This follows "Move one group at a time" in docs/migrate/kafka.md.
func TestAnExcludedGroupContinuesAtTheDestinationBeforeThePromotion(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b")
	source.commit("billing", "jobs", 1)
	m := runMirror(source, destination, Options{})
	destination.awaitCommitted("billing", "jobs", 1)
	m.stop()
	moved := Options{Groups: Select(nil, []string{"billing"})}
	runMirror(source, destination, moved).awaitCheckpoint()
	consumer := destination.startConsumer("billing", pulsemq.GroupTopics("jobs"))
	source.produce("jobs", 0, "c")
	consumer.await(t, "billing", "b", "c")
	_, err := newMirror(source, destination, moved).Promote(source.ctx, promptly(nil))
	must(t, err)
	destination.produce("jobs", 0, "d")
	consumer.await(t, "billing", "b", "c", "d")
}

// The group has members without partitions, as in a rebalance.
func TestAMirrorLeavesTheConsumersOfOtherTopicsAlone(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	m := checkTopics(source, destination)
	destination.startConsumer("local", pulsemq.GroupTopics("not-created-yet"))
	destination.awaitMember("local")
	before, err := destination.admin.DescribeGroup(destination.ctx, "local")
	must(t, errors.Join(err, m.holdGroups(source.ctx, nil)))
	after, err := destination.admin.DescribeGroup(destination.ctx, "local")
	if must(t, err); len(after.Members) != 1 || after.Members[0].ID != before.Members[0].ID {
		t.Errorf("the group had the members %+v, and now has %+v", before.Members, after.Members)
	}
}
