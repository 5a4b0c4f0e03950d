package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// role is the purpose of a client's connection. A client has one connection per role and partition.
type role uint8

const (
	toPartition role = iota
	toCoordinator
	toGroup
	toJobs // a queue worker's subscription
	roles
)

// destination is the leader of a partition, in one protocol and role.
type destination struct {
	role      role
	kafka     bool
	topic     string
	partition uint32 // unless key is set
	key       string // a group or transactional ID, which is hashed to the partition
}

func nativePartition(h *history) destination {
	return destination{topic: h.topic.name, partition: h.number}
}

func kafkaPartition(h *history) destination {
	return destination{kafka: true, topic: h.topic.name, partition: h.number}
}

func groupCoordinator(group string, kafka bool) destination {
	return destination{role: toGroup, kafka: kafka, topic: core.GroupsTopic, key: group}
}

func transactionCoordinator(id string, kafka bool) destination {
	return destination{role: toCoordinator, kafka: kafka, topic: core.TransactionsTopic, key: id}
}

// in returns the destination's partition number and leader according to a view, or leader 0.
func (d destination) in(view core.View) (uint32, core.NodeID) {
	if view == nil || view.TopicByName(d.topic) == nil {
		return 0, 0
	}
	partitions, number := view.TopicByName(d.topic).Partitions, d.partition
	if d.key != "" {
		number = proto.PartitionForKey([]byte(d.key), uint32(len(partitions)))
	}
	return number, partitions[number].Leader
}

// currentView returns the metadata that the node gives to clients, or nil if it is down.
func (n *node) currentView() core.View {
	if n.state != nodeUp {
		return nil
	}
	return n.step.Views.Load()
}

func (w *world) newestView() (newest core.View) {
	for _, n := range w.nodes {
		if view := n.currentView(); view != nil && (newest == nil || view.Epoch() > newest.Epoch()) {
			newest = view
		}
	}
	return newest
}

// connection is a client's connection in either protocol. It is never reopened.
type connection struct {
	world  *world
	node   *node
	wire   *wire      // nil until it is open
	kafka  *kafkaConn // one of these two is set
	native *peer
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
func (r *transactionRun) dial(n *node, kafka, greet bool) *connection {
	c := &connection{world: r.world, node: n}
	if !kafka {
		c.native = r.peer("transactional client", n)
		c.native.ready, c.native.gone = func() { c.opened(c.native.wire) }, c.lost
		c.native.wire = r.world.dial(n, c.native)
		return c
	}
	c.kafka = &kafkaConn{world: r.world, gone: c.lost}
	c.kafka.wire = r.world.dial(n, c.kafka)
	c.kafka.ready = func() {
		if !greet {
			c.opened(c.kafka.wire)
			return
		}
		c.kafka.send(&kmsg.ApiVersionsRequest{}, func(m kmsg.Response) {
			if m != nil {
				c.opened(c.kafka.wire)
			}
		})
	}
	return c
}

func (c *connection) opened(w *wire) {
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
		c.native.closed = true
	}
	for _, call := range calls {
		call.finish(unanswered)
	}
}

// abandon stops reading. Requests that were sent still arrive, and the broker may not see the close
// for a long time.
func (c *connection) abandon() {
	if c.closed {
		return
	}
	var w *wire
	if c.native != nil {
		w = c.native.wire
	} else {
		w = c.kafka.wire
	}
	if w != nil {
		w.end = nil
		c.world.after(c.world.between(0, pick[int64](c.world, 1e6, 100e6, 1e9)), func() { w.hangUp(false) })
	}
	c.lost()
}
