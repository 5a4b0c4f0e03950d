package security

import (
	"crypto/x509"
	"flag"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var allOutages = flag.Bool("all-outages", false, "run every outage with and without a restart, instead of a sample")

// resumeTimeout is how soon work must resume after an outage.
const resumeTimeout = 30 * time.Second

var shopGrants = []string{"consume on topic:*", "produce on topic:*", "manage on topic:*", "join on group:*",
	"manage on group:*"}

// outage takes away something that clients need, and gives it back.
type outage struct {
	name       string
	principal  string
	begin, end func(*outageSite)
	warning    string // the application's client logs this meanwhile
	revokes    bool   // no client may get a message meanwhile
	// restartInSample says which form of the outage is in the sample.
	restartInSample bool
}

var outages = []outage{
	{
		name: "consume permission", principal: "user:shop", warning: "NOT_ALLOWED", revokes: true,
		begin: func(s *outageSite) { s.change(proto.AccessOpRevoke, s.principal, shopGrants[0]) },
		end:   func(s *outageSite) { s.change(proto.AccessOpGrant, s.principal, shopGrants[0]) },
	},
	{
		name: "all permissions", principal: "user:shop", warning: "NOT_ALLOWED", revokes: true, restartInSample: true,
		begin: func(s *outageSite) { s.change(proto.AccessOpRevoke, s.principal, shopGrants...) },
		end:   func(s *outageSite) { s.change(proto.AccessOpGrant, s.principal, shopGrants...) },
	},
	{
		name: "disabled user", principal: "user:shop", warning: "the user is disabled", revokes: true,
		begin: func(s *outageSite) { s.operator().Run("user disable shop") },
		end:   func(s *outageSite) { s.operator().Run("user enable shop") },
	},
	{
		name: "late password", principal: "user:shop", warning: "wrong user name or password", revokes: true,
		begin: func(s *outageSite) { check(s.ops.Admin().RotateSecret(s.ctx, "shop", secret+"2", 0)) },
		end:   func(s *outageSite) { s.writeFile("password", secret+"2") },
	},
	{
		name: "late token", principal: "token:shop", warning: "rejected the token", restartInSample: true,
		begin: func(s *outageSite) { s.writeFile("token", s.issuer.Token("shop", -time.Hour)) },
		end:   func(s *outageSite) { s.writeFile("token", s.issuer.Token("shop", time.Hour)) },
	},
	{
		name: "identity provider", principal: "token:shop", warning: "OVERLOADED", restartInSample: true,
		begin: func(s *outageSite) {
			s.issuer.Down.Store(true)
			s.issuer.Rotate() // the broker's stored keys would hide the outage
			s.writeFile("token", s.issuer.Token("shop", time.Hour))
		},
		end: func(s *outageSite) { s.issuer.Down.Store(false) },
	},
	{
		name: "client certificate", principal: "cert:shop", warning: "certificate", restartInSample: true,
		begin: func(s *outageSite) { s.issue("shop", -time.Minute, x509.ExtKeyUsageClientAuth) },
		end:   func(s *outageSite) { s.issue("shop", year, x509.ExtKeyUsageClientAuth) },
	},
	{
		name: "broker certificate", principal: "user:shop", warning: "certificate", restartInSample: true,
		begin: func(s *outageSite) { s.certifyBroker("broker.invalid") },
		end:   func(s *outageSite) { s.certifyBroker("127.0.0.1") },
	},
	{
		name: "DNS", principal: "user:shop", warning: "no such host",
		begin: func(s *outageSite) { s.network.unresolvable.Store(true) },
		end:   func(s *outageSite) { s.network.unresolvable.Store(false) },
	},
	{
		name: "connection quota", principal: "user:shop", warning: "TOO_MANY_CONNECTIONS", restartInSample: true,
		begin: func(s *outageSite) { s.operator().Run("quota set shop --connections 1") },
		end:   func(s *outageSite) { s.operator().Run("quota set shop --connections unlimited") },
	},
}

func TestWorkResumesAfterAnOutage(t *testing.T) {
	t.Parallel()
	for _, o := range outages {
		for _, restart := range []bool{false, true} {
			name := o.name
			if restart {
				name += " with a restart"
			}
			if *allOutages || restart == o.restartInSample {
				t.Run(name, func(t *testing.T) { testOutage(t, o, restart) })
			}
		}
	}
}

func testOutage(t *testing.T, o outage, restart bool) {
	t.Parallel()
	s := startOutageSite(t, o.principal)
	s.publish("before")
	s.awaitWork("before", processtest.Patience)

	o.begin(s)
	if restart {
		s.Stop()
		s.Start()
	}
	s.network.cut()
	processtest.Eventually(t, func() error {
		return processtest.Want(strings.Contains(s.clientLog(), o.warning), "the client has not logged %q", o.warning)
	})
	if o.revokes {
		s.publish("during")
	}
	time.Sleep(2 * time.Second) // the outage outlasts a round of the mirrors and a retry of the consumers
	for _, reader := range []string{"group", "worker", "outbound mirror"} {
		if s.hasReceived(reader, "during") {
			t.Errorf("the %s got a message while its access was revoked", reader)
		}
	}
	o.end(s)

	s.publish("after")
	s.awaitWork("after", resumeTimeout)
	if o.revokes {
		s.awaitWork("during", resumeTimeout)
	}
}

// certifyBroker replaces the broker's certificate, and waits until new connections get it.
func (s *outageSite) certifyBroker(name string) {
	check(s.authority.Issue(certgen.FilesOf(s.dir, "127.0.0.1"), []string{name}, year, x509.ExtKeyUsageServerAuth))
	s.reload()
	processtest.Eventually(s.T, func() bool { return s.presentsCertificate(name) })
}

// writeFile replaces a file atomically, as a sidecar does.
func (s *outageSite) writeFile(name, text string) {
	check(os.WriteFile(s.path(name+".new"), []byte(text), 0o600))
	check(os.Rename(s.path(name+".new"), s.path(name)))
}
