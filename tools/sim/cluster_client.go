package main

import (
	"github.com/pulsemq/pulsemq/proto"
)

// requestTime is how long a client waits for a response before it abandons the connection.
const requestTime = 3e9

// wakeTime is how long before the end of a pause all clients turn to that node.
const wakeTime = 100e6

const groupsTopic = "__groups"

// client has a connection to each node that it has used, and its own cache of leaders.
type client struct {
	*cluster
	name    string
	peers   []*peer // by node
	leaders map[string][]proto.MetadataPartition
	askAt   int64 // earliest time of the next metadata request
	leased  func(p *peer, id uint64, m *proto.LeasedPush)
	pushed  func(p *peer, id uint64, m *proto.DeliverPush)
}

func (c *cluster) newClient(name string) *client {
	k := &client{cluster: c, name: name, leaders: map[string][]proto.MetadataPartition{}}
	c.every(500e6, func() bool {
		for _, p := range k.peers {
			if p != nil && len(p.asked) > 0 && c.clock.monotonic-p.asked[0].sentAt > requestTime {
				p.abandon()
			}
		}
		return true
	})
	return k
}

// disconnect closes the client's connections permanently.
func (k *client) disconnect() {
	for _, p := range k.peers {
		if p != nil {
			p.close()
		}
	}
}

// abandon drops the connection. Requests already sent on it may still arrive.
func (p *peer) abandon() {
	if p.wire != nil {
		p.wire.hangUp(false)
		p.lost()
	}
}

// to returns the connection to a node if it can accept a request now, or nil.
func (k *client) to(n *node) *peer {
	for len(k.peers) <= int(n.id) {
		k.peers = append(k.peers, nil)
	}
	p := k.peers[n.id]
	if p == nil {
		p = k.peer(k.name, n)
		p.leased = func(id uint64, m *proto.LeasedPush) { k.leased(p, id, m) }
		p.pushed = func(id uint64, m *proto.DeliverPush) { k.pushed(p, id, m) }
		p.connect(0)
		k.peers[n.id] = p
	}
	// A client that waited on a paused node could never reach it with newer state learned from its
	// successor.
	if !p.room(4096) || n.pausedUntil > k.clock.monotonic+wakeTime {
		return nil
	}
	return p
}

func (k *client) anyNode() *peer { return k.to(pick(k.world, k.nodes...)) }

// refresh fetches the leaders from any node, and trusts the response however stale it is.
func (k *client) refresh(topic string) {
	if k.clock.monotonic < k.askAt {
		return
	}
	p := k.anyNode()
	if p == nil {
		return
	}
	k.askAt = k.clock.monotonic + 50e6
	names := []string{groupsTopic}
	for _, t := range k.topics {
		if _, known := k.leaders[t.name]; known || t.name == topic {
			names = append(names, t.name)
		}
	}
	p.ask(&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: names},
		func(m proto.Message, _ *proto.Error) {
			if r, ok := m.(*proto.MetadataResponse); ok {
				for i, t := range r.Topics {
					k.leaders[names[i]] = t.Partitions
				}
			}
		})
}

// leader returns the connection to a partition's leader, or nil if none is available yet.
func (k *client) leader(topic string, number uint32) *peer {
	for _, n := range k.nodes {
		now := k.clock.monotonic
		if (n.pausedUntil > now || n.rejectsUntil > now && k.chance(3)) && k.to(n) != nil {
			return k.to(n)
		}
	}
	if !k.healed && k.chance(10) {
		return k.anyNode() // as if the metadata were stale
	}
	list := k.leaders[topic]
	if int(number) < len(list) && list[number].Leader != 0 {
		if p := k.to(k.nodes[list[number].Leader-1]); p != nil {
			return p
		}
	}
	k.leaders[topic] = list
	k.refresh(topic)
	return nil
}

func (k *client) leaderOf(h *history) *peer { return k.leader(h.topic.name, h.number) }

func (k *client) coordinator(group string) *peer {
	if n := len(k.leaders[groupsTopic]); n > 0 {
		return k.leader(groupsTopic, proto.PartitionForKey([]byte(group), uint32(n)))
	}
	k.refresh(groupsTopic)
	return k.anyNode()
}

// missed handles a request that a partition failed to serve.
func (k *client) missed(h *history, what string, e *proto.Error) {
	k.refresh(h.topic.name)
	if e == nil {
		return
	}
	h.lastError = e
	// A lagging node may not know the topic yet.
	if !passing(e) && e.Code != proto.CodeUnknownTopic && !h.topic.deleted {
		h.fail("%s is told %v", what, e)
	}
}

// insist retries a request on any node until done accepts the response.
func (k *client) insist(m proto.Message, done func(proto.Message, *proto.Error) bool) {
	k.changes++
	busy, over := false, false
	k.every(50e6, func() bool {
		if over {
			k.changes--
		} else if p := k.anyNode(); p != nil && !busy {
			busy = true
			p.ask(m, func(m proto.Message, e *proto.Error) { busy, over = false, done(m, e) })
		}
		return !over
	})
}

// itemError returns the error of a response item, or nil.
func itemError(e *proto.Error) *proto.Error {
	if e.Failed() {
		return e
	}
	return nil
}
