package netio

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/proto"
)

// topiclessView is a view that has only a policy.
type topiclessView struct{ policyView }

func (topiclessView) TopicsAfter(string, func(*core.Topic) bool) {}
func (topiclessView) QueueGroups(func(*core.QueueGroup) bool)    {}
func (topiclessView) Level() core.Level                          { return core.LevelFloor }

// connectWithACLs returns a connection that may use testTopic, and to which count other ACLs apply.
func connectWithACLs(count int) *Conn {
	acls := []string{"allow Token:a all on topic:" + testTopic.Name}
	for i := range count / 2 {
		acls = append(acls, fmt.Sprint("allow Token:a all on topic:", i, ".*"), fmt.Sprint("deny User:* all on topic:", i, ".x"))
	}
	g := newGuardedFixture(proto.AccessQuota{})
	g.views.Publish(topiclessView{policyView{policy: access.Empty.WithACLs(accesstest.ACLs(acls...))}})
	c, _, _ := g.connect(true)
	return c
}

func TestCheckingACLsDoesNotAllocate(t *testing.T) {
	c := connectWithACLs(10_000)
	if allocations := testing.AllocsPerRun(100, func() {
		c.enforcePolicy()
		if c.AllowTopic(testTopic, proto.RightProduce) != nil || c.AllowTopic(testTopic, proto.RightConsume) != nil ||
			c.Allow(proto.ResourceTopic, "77.y", proto.RightProduce) != nil || c.May(proto.ResourceTopic, "77.x", proto.RightSee) {
			t.Fatal("wrong decision")
		}
	}); allocations != 0 {
		t.Errorf("%v allocations, want 0", allocations)
	}
}

func TestAnonymousChecksDoNotAllocate(t *testing.T) {
	for acl, unrestricted := range map[string]bool{"allow User:* all on topic:x": true, "deny User:a all on topic:x": true,
		"deny User:* all on topic:x": false} {
		g := newGuardedFixture(proto.AccessQuota{})
		g.auth.Logins = login.New(&core.Config{Security: core.SecurityConfig{Login: core.LoginNone}}, nil, nil)
		g.views.Publish(topiclessView{policyView{policy: access.Empty.WithACLs(accesstest.ACLs(acl))}})
		c, _, _ := g.connect(false)
		if allocations := testing.AllocsPerRun(100, func() {
			c.checkAccess()
			if c.AllowTopic(testTopic, proto.RightProduce) != nil || c.Unrestricted() != unrestricted {
				t.Fatalf("wrong decision with %q", acl)
			}
		}); allocations != 0 {
			t.Errorf("%v allocations with %q, want 0", allocations, acl)
		}
		if denied := c.Allow(proto.ResourceTopic, "x", proto.RightProduce) != nil; denied == unrestricted || denied != (g.audited == 1) {
			t.Errorf("with %q: denied=%v and %d audit events, want one event for a denial", acl, denied, g.audited)
		}
	}
}

// BenchmarkAuthorize measures the check of each batch and fetch, and a check by name.
func BenchmarkAuthorize(b *testing.B) {
	for _, count := range []int{0, 10_000} {
		c := connectWithACLs(count)
		for name, check := range map[string]func() bool{
			"batch": func() bool { return c.AllowTopic(testTopic, proto.RightProduce) == nil },
			"name":  func() bool { return c.May(proto.ResourceTopic, testTopic.Name, proto.RightProduce) },
		} {
			b.Run(fmt.Sprintf("%s/acls=%d", name, count), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if !check() {
						b.Fatal("denied")
					}
				}
			})
		}
	}
}
