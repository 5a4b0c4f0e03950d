package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// redialsPerBroker limits the dials to reach a specific broker through a load balancer that picks
// at random. With 4 per broker, at most 1 attempt in 50 fails and is retried.
const redialsPerBroker = 4

// otherBroker is the error for a connection that reached the wrong broker of the cluster.
type otherBroker struct {
	address    string
	is, wanted uint32
}

func (e *otherBroker) Error() string {
	return fmt.Sprintf("%s belongs to node %d, not node %d", e.address, e.is, e.wanted)
}

// dialThrough connects to the link's broker at an address that may be a load balancer's: it tries
// again while other brokers answer there.
func (l *Link) dialThrough(ctx context.Context, address string) (*conn.Conn, error) {
	met := map[uint32]bool{}
	for try := 1; ; try++ {
		c, err := conn.Dial(ctx, address, &l.cluster.roleOptions[l.role])
		if err != nil {
			return nil, err
		}
		if err = l.cluster.connected(l, c); err == nil {
			if l.node == 0 {
				l.cluster.Link(l.role, c.Hello.NodeID).adopt(c)
			}
			return c, nil
		}
		c.Close()
		met[c.Hello.NodeID] = true
		var other *otherBroker
		if !errors.As(err, &other) || try >= l.cluster.triesAt(address, met) {
			return nil, err
		}
	}
}

// triesAt returns how often to dial an address: 1 unless it is known to lead to several brokers.
// met holds the brokers that just responded there.
func (c *Cluster) triesAt(address string, met map[uint32]bool) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	behind := 0
	for node, b := range c.brokers {
		if met[node] || c.responded[node] == address ||
			net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) == address {
			behind++
		}
	}
	if behind < 2 {
		return 1
	}
	return redialsPerBroker * len(c.brokers)
}

// balancer returns the only seed if it is not a broker's own address, or else "". It may lead to
// brokers that are unreachable at their advertised addresses.
func (c *Cluster) balancer() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.seeds) != 1 || len(c.brokers) < 2 || c.OverSocket() {
		return ""
	}
	for _, b := range c.brokers {
		if net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) == c.seeds[0] {
			return ""
		}
	}
	return c.seeds[0]
}
