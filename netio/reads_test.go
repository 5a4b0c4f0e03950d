package netio

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// aclView is a view without topics.
type aclView struct{ policyView }

func (aclView) Level() core.Level                          { return core.LevelNewest }
func (aclView) QueueGroups(func(*core.QueueGroup) bool)    {}
func (aclView) TopicsAfter(string, func(*core.Topic) bool) {}

// denyReads lets the principal read all topics and groups, except as the ACLs say.
func (g *guardedFixture) denyReads(acls ...access.ACL) {
	for i := range acls {
		acls[i].Principal, acls[i].Host, acls[i].Operation, acls[i].Deny = "User:*", "*", proto.ACLOperationRead, true
	}
	policy, _ := access.NewPolicy([]access.Entry{{Name: "token:a", Grants: []access.Grant{
		{Right: proto.RightConsume, Prefix: true}, {Resource: proto.ResourceGroup, Right: proto.RightJoin, Prefix: true}}}})
	g.views.Publish(aclView{policyView{policy: policy.WithACLs(acls)}})
	g.pass(0)
}

func TestADenyClosesOnlyTheConnectionsThatItAffects(t *testing.T) {
	const topic, group, pattern = proto.ACLResourceTopic, proto.ACLResourceGroup, "a topic that its pattern may match"
	for _, test := range []struct {
		deny access.ACL
		lost string
	}{
		{access.ACL{Resource: topic, Name: "cards"}, ""},
		{access.ACL{Resource: topic, Name: "billing"}, ""},
		{access.ACL{Resource: group, Name: "orders"}, ""},
		{access.ACL{Resource: topic, Name: "logs"}, ""},
		{access.ACL{Resource: topic, Name: "logs.db", Prefix: true}, ""},
		{access.ACL{Resource: topic, Name: "orders"}, `topic "orders"`},
		{access.ACL{Resource: topic, Name: "or", Prefix: true}, `topic "orders"`},
		{access.ACL{Resource: group, Name: "billing"}, `group "billing"`},
		{access.ACL{Resource: topic, Name: "logs.web1"}, pattern},
		{access.ACL{Resource: topic, Name: "logs", Prefix: true}, pattern},
	} {
		g := newGuardedFixture(proto.AccessQuota{})
		g.denyReads()
		var conns [2]*Conn // the second one finds its permission on the topic in the cache
		for i := range conns {
			conns[i], _, _ = g.connect(true)
			conns[i].AllowTopic(testTopic, proto.RightConsume)
			conns[i].Allow(proto.ResourceGroup, "billing", proto.RightJoin)
			conns[i].AllowPattern(`logs\.(app|web).*`, proto.RightConsume)
		}
		g.denyReads(access.ACL{Resource: topic, Name: "unrelated"})
		g.denyReads(test.deny)
		for _, c := range conns {
			if c.Open() != (test.lost == "") || c.LostRead() != test.lost {
				t.Errorf("deny %+v: open is %v, and it lost %q; want it to lose %q", test.deny, c.Open(), c.LostRead(), test.lost)
			}
			c.OnClose()
		}
		if g.Reserved() != 0 {
			t.Errorf("closed connections keep %d bytes", g.Reserved())
		}
	}
}

func TestADenyClosesAConnectionWhoseReadsDoNotFit(t *testing.T) {
	for _, budget := range []int{1000, 1 << 30} {
		g := newGuardedFixture(proto.AccessQuota{}, proto.RightConsume)
		g.Memory.Subscriptions.Max = budget
		c, _, _ := g.connect(true)
		for i := range 2000 {
			if e := c.Allow(proto.ResourceTopic, fmt.Sprint("t", i), proto.RightConsume); e != nil || g.Reserved() > min(budget, readsBytesMax) {
				t.Fatalf("topic %d: error %v, with %d of %d bytes reserved", i, e, g.Reserved(), budget)
			}
		}
		if g.denyReads(); !c.Open() {
			t.Error("a connection that lost nothing was closed")
		}
		if g.denyReads(access.ACL{Resource: proto.ACLResourceTopic, Name: "t1999"}); c.Open() {
			t.Error("the reader of a denied topic is still connected")
		}
	}
}

func TestARepeatedReadAllocatesNothing(t *testing.T) {
	c, _, _ := newGuardedFixture(proto.AccessQuota{}, proto.RightConsume).connect(true)
	if n := testing.AllocsPerRun(10, func() { c.AllowTopic(testTopic, proto.RightConsume) }); n != 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}
