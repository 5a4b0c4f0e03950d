package native

import (
	"net"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Without an advertised address, each client gets the address that it connected to.
func TestAdvertisedAddressIsTheOneReached(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		config := testConfig(t)
		config.Network.Host, config.Network.AdvertisedHost = host, ""
		c := newCluster(t, config, 1, 1)
		m := decode(t, []frame{c.connect(t).ask(&proto.MetadataRequest{})},
			&proto.MetadataResponse{})
		at := c.server.Addresses()[0].(*net.TCPAddr)
		if b := m.Brokers[0]; b.Host != host || int(b.Port) != at.Port {
			t.Errorf("who has reached %v is told %s:%d", at, b.Host, b.Port)
		}
	}
}
