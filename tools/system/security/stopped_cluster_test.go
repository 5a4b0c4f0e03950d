package security

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Two groups read one partition, and neither makes progress. One is only slow. The other has a consumer that
// gave up after a revocation, as the SDKs of release 0.7 do. A third client is denied the same topic.
func TestAClusterReportsOnlyTheGroupThatHasStopped(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	c := processtest.NewCluster(t, 3, s.settings...)
	s.startCluster(c)
	s.ctx = t.Context() // the alert alone takes half of testTime
	topic := s.topic("orders")
	s.topic("empty")
	check(s.send(s.ops, "orders", nil))
	check(s.send(s.ops, "orders", nil))
	for _, name := range []string{"shop", "audit", "guest"} {
		s.user(name, "join on group:*")
	}
	s.change(proto.AccessOpGrant, "user:shop", "consume on topic:orders")
	s.change(proto.AccessOpGrant, "user:audit", "consume on topic:orders")

	dial := func(n *processtest.Node, user string) *link.Link {
		security := link.Security{TLS: s.tls(), Login: sasl.Secret(user, constant(secret)), ClientName: user + "-app"}
		l := must(link.Dial(link.WithSecurity(s.ctx, security), n.Address, "test"))
		t.Cleanup(func() { l.Close() })
		return l
	}
	ops := dial(s.Node, "ops")
	leaderOf := func(topic, key string) *processtest.Node {
		var m proto.MetadataResponse
		check(ops.Call(s.ctx, &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{topic}}, &m))
		partitions := m.Topics[0].Partitions
		return c.Nodes[partitions[proto.PartitionForKey([]byte(key), uint32(len(partitions)))].Leader-1]
	}
	must(must(s.ops.NewGroupConsumer("first", pulsemq.GroupTopics("empty"))).WaitAssigned(s.ctx)) // creates __groups
	leader := leaderOf("orders", "")
	fetch := &proto.FetchRequest{TopicID: topic, LeaderEpoch: -1, LastEpoch: -1}
	// start joins a group that the leader doesn't coordinate, and processes the first message.
	start := func(user string) (group string, coordinator *processtest.Node, reader *link.Link) {
		for i := 0; coordinator == nil || coordinator == leader; i++ {
			group = fmt.Sprint(user, i)
			coordinator = leaderOf(core.GroupsTopic, group)
		}
		var joined proto.JoinGroupResponse
		check(dial(coordinator, user).Call(s.ctx, join(group, "", "orders"), &joined))
		owner := joined.Assignment.Topics[0].Partitions[0].OwnerEpoch
		reader = dial(leader, user)
		s.expectDenied(false, reader, &proto.FetchOffsetsRequest{Group: group,
			Items: []proto.FetchOffsetsItem{{TopicID: topic, OwnerEpoch: owner}}})
		check(reader.Call(s.ctx, fetch, &proto.FetchResponse{}))
		s.expectDenied(false, reader, &proto.CommitOffsetRequest{Group: group,
			Items: []proto.CommitOffsetItem{{TopicID: topic, OwnerEpoch: owner, Offset: 1, LastEpoch: -1}}})
		return group, coordinator, reader
	}
	stopped, stoppedAt, shop := start("shop")
	slow, slowAt, audit := start("audit")

	s.change(proto.AccessOpRevoke, "user:shop", "consume on topic:orders")
	s.awaitEnd(shop, "a read permission was revoked")
	s.change(proto.AccessOpGrant, "user:shop", "consume on topic:orders")
	guest := dial(leader, "guest")

	details := func() map[string]string {
		check(audit.Call(s.ctx, fetch, &proto.FetchResponse{}))
		if _, code := s.ask(guest, fetch); code != proto.CodeUnknownTopic {
			t.Fatalf("the guest got %v, want UNKNOWN_TOPIC", code)
		}
		found := map[string]string{}
		for _, f := range must(operate.GetOverview(s.ctx, s.ops.Admin())).Findings {
			if f.Alert == alert.GroupStopped {
				found[f.Subject] = f.Detail
			}
		}
		return found
	}
	// clients returns the client labels of a group's series whose value matches a pattern.
	clients := func(n *processtest.Node, metric, group, value string) (labels []string) {
		page := n.API().Expect("GET /metrics", "200")
		series := regexp.MustCompile(metric + `{group="` + group + `",client="(\w+)"} ` + value)
		for _, match := range series.FindAllStringSubmatch(page, -1) {
			labels = append(labels, match[1])
		}
		return labels
	}
	const overAMinute = `(6[1-9]|[7-9]\d|\d{3})`
	processtest.Eventually(t, func() error {
		found, others := details(), clients(leader, "pulsemq_group_stopped_seconds", slow, overAMinute)
		return processtest.Want(found[stopped] != "" && others != nil,
			"got the alerts %v and the slow group's failing clients %v, want both", found, others)
	})
	found := details()
	s.says(found[stopped], `client "shop-app"`)
	s.says(found[stopped], "NOT_ALLOWED for topic orders")
	if len(found) != 1 {
		t.Errorf("GroupStopped fires for %v, want only %s", slices.Collect(maps.Keys(found)), stopped)
	}

	// The Prometheus rule needs a client that is in both the leader's series and the coordinator's.
	for group, coordinator := range map[string]*processtest.Node{stopped: stoppedAt, slow: slowAt} {
		failing := clients(leader, "pulsemq_group_stopped_seconds", group, "")
		members := clients(coordinator, "pulsemq_group_client_info", group, "1")
		if len(members) != 1 || slices.Contains(failing, members[0]) != (group == stopped) {
			t.Errorf("group %s has the members %v and the failing clients %v", group, members, failing)
		}
	}

	check(dial(leader, "shop").Call(s.ctx, fetch, &proto.FetchResponse{}))
	processtest.Eventually(t, func() error {
		found := details()
		return processtest.Want(len(found) == 0, "got %v after the consumer resumed, want no alert", found)
	})
}
