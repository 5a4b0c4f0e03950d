package mirror

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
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
	standby := Options{HoldGroups: true, Groups: Select(nil, []string{"local*"})}
	runBriefly(standby)
	destination.wantJoin("new", false)
	destination.wantJoin("local-cache", true)

	runBriefly(Options{})
	destination.wantJoin("reader", true)

	runBriefly(standby)
	destination.wantJoin("newer", false)
	destination.force()
	destination.wantJoin("newer", true)
}

func TestADemotionHoldsNewGroupsOnlyIfAsked(t *testing.T) {
	s := startFixture(t)
	s.create("jobs", 1)
	s.commitElsewhere()
	for group, hold := range map[string]bool{"reader": false, "new": true} {
		_, err := s.tryDemote(Options{HoldGroups: hold}, DemoteOptions{})
		must(t, err)
		s.wantJoin(group, !hold)
		s.force()
	}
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
	m := newMirror(source, destination, Options{HoldGroups: true})
	m.mode = modeRun
	must(t, m.updateTopics(source.ctx, true))
	_, err := destination.admin.AlterTopic(destination.ctx, "jobs", pulsemq.TopicChange{Set: map[string]string{keyReleased: "started"}})
	must(t, err)
	destination.join("started", "jobs")
	must(t, m.holdNewGroups(source.ctx))
	d, err := destination.admin.DescribeGroup(destination.ctx, "started")
	if must(t, err); len(d.Members) != 1 {
		t.Error("the mirror has removed the consumer, because another topic still holds its group")
	}
}
