package native

import (
	"runtime"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

type noAudit struct{}

func (noAudit) Record(core.AuditEvent) {}

// loginWith returns the connection of a user who has only the given grant.
func loginWith(t *testing.T, grant access.Grant) (*bench, *session, *testConn) {
	const password = "a password that is long enough"
	secret, err := sasl.Verifier(password, []byte("sixteen bytes..."))
	if err != nil {
		t.Fatal(err)
	}
	policy, err := access.NewPolicy([]access.Entry{{Name: "user:ada", Secrets: []proto.AccessSecret{*secret},
		Grants: []access.Grant{grant}}})
	if err != nil {
		t.Fatal(err)
	}
	b := newBench(t, benchOptions{policy: policy, security: &netio.Security{Audit: noAudit{}, Timeout: time.Minute,
		Logins: login.New(&core.Config{Security: core.SecurityConfig{Login: core.LoginRequired},
			Network: core.NetworkConfig{Plaintext: true}}, nil, nil)}})
	s, c := b.greet()
	s.conn.Login(proto.MechanismPlain, []byte("\x00ada\x00"+password), func(step netio.LoginStep) {
		if !step.Done {
			t.Fatal(step.Err)
		}
	})
	for !s.conn.LoggedIn() {
		runtime.Gosched()
		b.reactor.Turn()
	}
	return b, s, c
}

func TestResumeNeedsThePermissionToManageTheCluster(t *testing.T) {
	for _, topic := range []string{"beta", ""} {
		for grant, allowed := range map[access.Grant]bool{
			{Resource: proto.ResourceTopic, Name: "beta", Right: proto.RightManage}: false,
			{Resource: proto.ResourceCluster, Right: proto.RightOperate}:            false,
			{Resource: proto.ResourceCluster, Right: proto.RightManage}:             true,
		} {
			b, s, c := loginWith(t, grant)
			c.sent = nil
			b.receive(s, proto.AppendFrame(nil, 2, &proto.AlterRemoteRequest{Action: proto.RemoteActionResume, Topic: topic}))
			if sent := b.links[0].Requests.Len() > 0; sent != allowed {
				t.Fatalf("with the grant %+v, resuming %q reaches the shard: %v, want %v", grant, topic, sent, allowed)
			}
			if !allowed {
				wantError(t, frames(t, c.sent), 2, proto.CodeNotAllowed)
			}
		}
	}
}
