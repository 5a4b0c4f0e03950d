package shard_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

var shopScope = mail.Scope{Prefixes: []string{"shop."}}

func TestTopicAndPartitionQuotas(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Create("other", 50)
	n.Create("shop.old", 2)
	limited := func(body any) *mail.Limited {
		return &mail.Limited{Body: body,
			Quota: &mail.Quota{Principal: "user:shop", Topics: 3, Partitions: 6, TopicScope: shopScope}}
	}
	for i := range 5 { // none is applied before the last one is checked
		n.Send(&mail.Request{Kind: mail.RequestAdmin,
			Body: limited(&proto.CreateTopicRequest{Name: fmt.Sprint("shop.", i), Partitions: 1})})
	}
	n.RunUntilIdle()
	n.Responses()
	n.Admin(limited(&proto.MetadataRequest{Names: []string{"shop.auto"}}))
	if got := n.View.Topics(); got != 4 {
		t.Fatalf("there are %d topics, want 3 of the shop and 1 other", got)
	}
	shardtest.WantCode(t, n.Admin(limited(&proto.AlterTopicRequest{Name: "shop.old", Partitions: 5,
		ValidateOnly: true})).Err, proto.CodeInvalidRequest)
	for _, allowed := range []any{
		limited(&proto.AlterTopicRequest{Name: "shop.old", Partitions: 4}),
		&proto.AlterTopicRequest{Name: "shop.old", Partitions: 9}, // by an administrator
		limited(&proto.AlterTopicRequest{Name: "shop.old",
			Set: []proto.TopicConfig{{Key: "retention.ms", Value: "1h"}}}),
		&proto.DeleteTopicRequest{Name: "shop.old"},
		limited(&proto.CreateTopicRequest{Name: "shop.new", Partitions: 4}),
	} {
		if err := n.Admin(allowed).Err; err != nil {
			t.Errorf("%+v: %v", allowed, err)
		}
	}
}

func TestGroupQuotaCoversAllCoordinators(t *testing.T) {
	n := shardtest.New(t, 3)
	n.Create("t", 1)
	n.Groups()
	n.Join("other", "m", "", "t")
	request := func(i int) mail.Request {
		name := fmt.Sprint("shop.", i)
		r := n.GroupRequest(name, &proto.JoinGroupRequest{Group: name, MemberID: "m",
			SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000, Topics: []string{"t"}})
		r.Body.(*mail.GroupCommand).Quota = &mail.Quota{Groups: 3, GroupScope: shopScope}
		return r
	}
	for i := range 20 {
		n.Send(new(request(i)))
	}
	n.RunUntilIdle()
	created := 0
	for _, a := range n.Responses() {
		if a.Err == nil {
			created++
		}
	}
	if created > 3 {
		t.Fatalf("concurrent requests created %d groups, want at most 3", created)
	}
	var joined []int
	for i := range 20 {
		if err := n.One(request(i)).Err; err == nil {
			joined = append(joined, i)
		} else {
			shardtest.WantCode(t, err, proto.CodeGroupFull)
		}
	}
	if len(joined) != 3 {
		t.Fatalf("joined the groups %v, want 3", joined)
	}
	if err := n.One(request(joined[0])).Err; err != nil {
		t.Errorf("joining an existing group at the quota: %v", err)
	}
}

func TestGroupQuotaLeavesOutACoordinatorThatIsDown(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Create("t", 1)
	n.Groups()
	down := n.View.TopicByName(core.GroupsTopic).Partitions[0].ID
	n.Drop(down)
	for i, created := 0, 0; ; i++ {
		name := fmt.Sprint("shop.", i)
		r := n.GroupRequest(name, &proto.JoinGroupRequest{Group: name, MemberID: "m",
			SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000, Topics: []string{"t"}})
		if r.Partition == down {
			continue
		}
		r.Body.(*mail.GroupCommand).Quota = &mail.Quota{Groups: 2, GroupScope: shopScope}
		err := n.AskLossy(r).Err
		if created++; created > 2 {
			shardtest.WantCode(t, err, proto.CodeGroupFull)
			return
		}
		if err != nil {
			t.Fatalf("creating group %d of 2: %v", created, err)
		}
	}
}

// groupsView replaces the groups topic of a view.
type groupsView struct {
	core.View
	groups core.Topic
}

func (v *groupsView) TopicByName(name string) *core.Topic {
	if name == core.GroupsTopic {
		return &v.groups
	}
	return v.View.TopicByName(name)
}

func TestGroupQuotaWaitsOnlyForACoordinatorThatCanFailOver(t *testing.T) {
	for _, c := range []struct {
		voters []core.NodeID
		waits  bool
	}{{nil, false}, {[]core.NodeID{1, 2}, false}, {[]core.NodeID{1, 2, 3}, false}, {[]core.NodeID{1, 2, 4}, true}} {
		n := shardtest.New(t, 1)
		members := n.Metadata().Ports.Members
		if members == nil {
			return // a single broker has no other nodes
		}
		n.Create("t", 1)
		n.Groups()
		r := n.GroupRequest("shop.a", &proto.JoinGroupRequest{Group: "shop.a", MemberID: "m",
			SessionTimeoutMs: 60_000, RebalanceTimeoutMs: 60_000, Topics: []string{"t"}})
		view := &groupsView{n.View, *n.View.TopicByName(core.GroupsTopic)}
		view.groups.Partitions = slices.Clone(view.groups.Partitions)
		down := &view.groups.Partitions[0]
		down.Leader, down.Voters = 2, c.voters
		n.Drop(down.ID)
		members.SetUnreachable([]core.NodeID{2, 3})
		command := r.Body.(*mail.GroupCommand)
		command.View, command.Quota = view, &mail.Quota{Groups: 2, GroupScope: shopScope}
		if got := n.Ask(r); (len(got) == 0) != c.waits || !c.waits && got[0].Err != nil {
			t.Errorf("voters %v: the responses are %+v, want waiting: %t", c.voters, got, c.waits)
		}
	}
}

func TestDefaultQuotaIsOnlyAQuota(t *testing.T) {
	n := shardtest.New(t, 1)
	change := func(c proto.AccessChange) *proto.Error {
		c.Principal = access.Default
		return n.Admin(&access.Alteration{Changes: []proto.AccessChange{c}}).Err
	}
	shardtest.WantCode(t, change(proto.AccessChange{Op: proto.AccessOpAssign, Role: access.RoleAdmin}),
		proto.CodeInvalidRequest)
	quota := proto.AccessQuota{Topics: 1, Partitions: 2, Groups: 3}
	if err := change(proto.AccessChange{Op: proto.AccessOpSetQuota, Quota: &quota}); err != nil {
		t.Fatal(err)
	}
	shardtest.PowerLoss(n)
	if got := access.Of(n.View).QuotaOf(&access.Identity{Name: "cert:a"}, new(access.Permissions)); got != quota {
		t.Errorf("after a restart, the quota is %+v, want %+v", got, quota)
	}
}
