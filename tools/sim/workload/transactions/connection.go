package transactions

import (
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// connection is a client's connection in either protocol. It is never reopened.
type connection struct {
	world  *world.World
	node   *world.Node
	wire   *world.Wire       // nil until it is open
	kafka  *client.KafkaConn // one of these two is set
	native *client.Conn
	closed bool
	calls  []*pendingCall
}

// pendingCall is one attempt of an exchange. It ends once.
type pendingCall struct {
	send   func()
	finish func(verdict)
}

// dial opens a connection. With greet, a Kafka client first waits for the response to ApiVersions,
// which the coordinator may take as proof that the connection is in use.
func (r *Run) dial(n *world.Node, kafka, greet bool) *connection {
	c := &connection{world: r.World, node: n}
	if !kafka {
		c.native = r.NewConn("transactional client", n)
		c.native.Ready, c.native.Gone = func() { c.opened(c.native.Wire) }, c.lost
		c.native.Wire = r.World.Dial(n, c.native, false)
		return c
	}
	c.kafka = &client.KafkaConn{World: r.World, Gone: c.lost}
	c.kafka.Wire = r.World.Dial(n, c.kafka, true)
	c.kafka.Ready = func() {
		if !greet {
			c.opened(c.kafka.Wire)
			return
		}
		c.kafka.Send(&kmsg.ApiVersionsRequest{}, func(m kmsg.Response) {
			if m != nil {
				c.opened(c.kafka.Wire)
			}
		})
	}
	return c
}

func (c *connection) opened(w *world.Wire) {
	c.wire = w
	for _, call := range c.calls {
		call.send()
	}
}

// start sends a call's request as soon as the connection is open.
func (c *connection) start(call *pendingCall) {
	if c.calls = append(c.calls, call); c.wire != nil {
		call.send()
	}
}

// lost ends the calls in flight without a response.
func (c *connection) lost() {
	calls := c.calls
	c.closed, c.calls = true, nil
	if c.native != nil {
		c.native.Closed = true
	}
	for _, call := range calls {
		call.finish(noResponse)
	}
}

// abandon stops reading. Requests that were sent still arrive, and the broker may not see the close
// for a long time.
func (c *connection) abandon() {
	if c.closed {
		return
	}
	var w *world.Wire
	if c.native != nil {
		w = c.native.Wire
	} else {
		w = c.kafka.Wire
	}
	if w != nil {
		w.End = nil
		c.world.After(c.world.Between(0, world.Pick[int64](c.world, 1e6, 100e6, 1e9)), func() { w.HangUp(false) })
	}
	c.lost()
}
