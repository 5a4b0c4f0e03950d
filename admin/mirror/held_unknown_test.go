package mirror

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These tests are about the empty group that a standby creates for a held consumer.

func TestAWaitingConsumerDoesNotBlockTheCopyOfAQueueGroupWithItsName(t *testing.T) {
	home, away := startFixture(t), startFixture(t)
	home.create("jobs", 1)
	home.produce("jobs", 0, "a")
	runMirror(home, away, Options{}).awaitCheckpoint()
	away.startConsumer("workers", pulsemq.GroupTopics("jobs"))
	processtest.Eventually(t, func() error {
		_, err := away.admin.DescribeGroup(away.ctx, "workers")
		return err
	}, pulsemq.ErrUnknownGroup)

	_, err := home.admin.CreateQueue(home.ctx, pulsemq.QueueSpec{Name: "jobs", Group: "workers", KeepTopic: true,
		GroupConfig: map[string]string{"queue.max.deliveries": "2"}})
	must(t, err)
	away.awaitCommitted("workers", "jobs", 0)
	if d, err := away.admin.DescribeGroup(away.ctx, "workers"); err != nil || d.Kind != pulsemq.GroupQueue {
		t.Errorf("got the group %+v and the error %v, want a queue group", d, err)
	}

	away.commit("readers", "jobs", 0)
	_, err = away.admin.CreateQueue(away.ctx, pulsemq.QueueSpec{Name: "jobs", Group: "readers"})
	if !errors.Is(err, pulsemq.ErrGroupKindMismatch) {
		t.Errorf("got the error %v, want a consumer group with offsets to keep its kind", err)
	}
}

func TestAHeldConsumerKeepsWaitingIfItsGroupQuotaIsExhausted(t *testing.T) {
	away := startSecured(t)
	away.create("jobs", 1, keyMirror+"=true", keyHeld+"=app-1,app-2")
	away.addUser("app")
	away.alter(
		pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:app", Grant: &pulsemq.Grant{Right: proto.RightConsume, Name: "jobs"}},
		pulsemq.AccessChange{Op: proto.AccessOpGrant, Principal: "user:app",
			Grant: &pulsemq.Grant{Right: proto.RightJoin, Resource: proto.ResourceGroup, Name: "app-", Prefix: true}},
		pulsemq.AccessChange{Op: proto.AccessOpSetQuota, Principal: "user:app", Quota: &pulsemq.Quota{Groups: 1}})
	client := away.kafkaClient(kgo.SASL(plain.Auth{User: "app", Pass: password("app")}.AsMechanism()), kgo.RequestRetries(0))
	join := func(group string) error {
		request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		request.Group, request.MemberID, request.RebalanceTimeoutMillis = group, "member", 60_000
		request.SubscribedTopicNames = []string{"jobs"}
		response, err := request.RequestWith(away.ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	}
	processtest.Eventually(t, func() error {
		rejection := join("app-1")
		_, err := away.admin.DescribeGroup(away.ctx, "app-1")
		return processtest.Want(err == nil, "the join got %v, and then: %v", rejection, err)
	})
	if err := join("app-2"); !kerr.IsRetriable(err) {
		t.Errorf("the join got %v, want an error that the consumer retries", err)
	}
	if _, err := away.admin.DescribeGroup(away.ctx, "app-2"); !errors.Is(err, pulsemq.ErrUnknownGroup) {
		t.Errorf("got the error %v, want no group above the quota", err)
	}
}

func TestEmptyGroupsLeaveRoomToReleaseAKnownReader(t *testing.T) {
	away := startFixture(t)
	away.create("jobs", 1)
	away.produce("jobs", 0, "old")
	away.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyMirror: "true"}})
	var empty []string
	for i := range core.HeldGroupsBytesMax/100 + 1 {
		empty = append(empty, fmt.Sprintf("%0100d", i))
	}
	must(t, newMirror(away, away, Options{}).startReaders(away.ctx, []string{"jobs"},
		map[string]map[string][]uint32{"reader": {"jobs": {0}}}, map[string][]string{"jobs": empty}, 0))
	d, err := away.admin.DescribeTopic(away.ctx, "jobs")
	if must(t, err); !slices.Contains(core.ParseHeldGroups(setting(&d, keyReleased).Value), "reader") {
		t.Error("the reader was not released")
	}
}
