package security

import (
	"net"
	"testing"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

func TestOneUserCannotLockOthersOut(t *testing.T) {
	t.Parallel()
	const limit = 12
	s := prepare(t).start("network.max-connections=12")
	s.user("greedy")
	s.user("other")
	s.ops.Close()
	connected := 0
	greedy := link.WithSecurity(s.ctx,
		link.Security{TLS: s.tls(), Login: sasl.Secret("greedy", constant(secret))})
	for range 2 * limit {
		if l, err := link.Dial(greedy, s.Address, "test"); err == nil {
			t.Cleanup(func() { l.Close() })
			connected++
		}
	}
	if connected < limit-3 || connected > limit {
		t.Fatalf("one user got %d connections, want all that were free of %d", connected, limit)
	}
	for range 4 * limit { // silent sockets
		conn := must(net.Dial("tcp", s.Address))
		t.Cleanup(func() { conn.Close() })
	}
	for _, name := range []string{"ops", "other"} {
		must(s.client(pulsemq.ClientUser(name, secret)).Admin().Brokers(s.ctx))
	}
}
