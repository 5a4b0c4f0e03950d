package client

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// RequestTime is how long a client waits for a response before it abandons the connection.
const RequestTime = 3e9

// wakeTime is how long before the end of a pause all clients turn to that node.
const wakeTime = 100e6

const GroupsTopic = "__groups"

// Client has a connection to each node that it has used, and its own cache of leaders.
type Client struct {
	*Cluster
	name    string
	Conns   []*Conn // by node
	Leaders map[string][]proto.MetadataPartition
	askAt   int64 // earliest time of the next metadata request
	Leased  func(p *Conn, id uint64, m *proto.LeasedPush)
	pushed  func(p *Conn, id uint64, m *proto.DeliverPush)
}

func (c *Cluster) NewClient(name string) *Client {
	k := &Client{Cluster: c, name: name, Leaders: map[string][]proto.MetadataPartition{}}
	c.Every(500e6, func() bool {
		for _, p := range k.Conns {
			if p != nil && !c.patient && len(p.Calls) > 0 && c.Clock.Elapsed-p.Calls[0].sentAt > RequestTime {
				p.Abandon()
			}
		}
		return true
	})
	return k
}

// Disconnect closes the client's connections permanently.
func (k *Client) Disconnect() {
	for _, p := range k.Conns {
		if p != nil {
			p.Close()
		}
	}
}

// ConnTo returns the connection to a node if it can accept a request now, or nil.
func (k *Client) ConnTo(n *world.Node) *Conn {
	for len(k.Conns) <= int(n.ID) {
		k.Conns = append(k.Conns, nil)
	}
	p := k.Conns[n.ID]
	if p == nil {
		p = k.NewConn(k.name, n)
		p.Leased = func(id uint64, m *proto.LeasedPush) { k.Leased(p, id, m) }
		p.Pushed = func(id uint64, m *proto.DeliverPush) { k.pushed(p, id, m) }
		p.Connect(0)
		k.Conns[n.ID] = p
	}
	// A client that waited on a paused node could never reach it with newer state learned from its
	// successor.
	if !p.HasRoom(4096) || n.PausedUntil > k.Clock.Elapsed+wakeTime {
		return nil
	}
	return p
}

func (k *Client) AnyNode() *Conn { return k.ConnTo(world.Pick(k.World, k.Nodes...)) }

// Refresh fetches the leaders from any node, and trusts the response however stale it is.
func (k *Client) Refresh(topic string) {
	if k.Clock.Elapsed < k.askAt {
		return
	}
	p := k.AnyNode()
	if p == nil {
		return
	}
	k.askAt = k.Clock.Elapsed + 50e6
	names := []string{GroupsTopic}
	for _, t := range k.Topics {
		if _, known := k.Leaders[t.Name]; known || t.Name == topic {
			names = append(names, t.Name)
		}
	}
	p.Request(&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: names},
		func(m proto.Message, _ *proto.Error) {
			if r, ok := m.(*proto.MetadataResponse); ok {
				for i, t := range r.Topics {
					k.Leaders[names[i]] = t.Partitions
				}
			}
		})
}

// leader returns the connection to a partition's leader, or nil if none is available yet.
func (k *Client) leader(topic string, number uint32) *Conn {
	for _, n := range k.Nodes {
		now := k.Clock.Elapsed
		if (n.PausedUntil > now || n.RejectsUntil > now && k.Chance(3)) && k.ConnTo(n) != nil {
			return k.ConnTo(n)
		}
	}
	if !k.Healed && k.Chance(10) {
		return k.AnyNode() // as if the metadata were stale
	}
	list := k.Leaders[topic]
	if int(number) < len(list) && list[number].Leader != 0 {
		if p := k.ConnTo(k.Nodes[list[number].Leader-1]); p != nil {
			return p
		}
	}
	k.Leaders[topic] = list
	k.Refresh(topic)
	return nil
}

func (k *Client) LeaderOf(h *History) *Conn {
	if h.Ledger != nil {
		return k.ConnTo(k.Nodes[0])
	}
	return k.leader(h.Topic.Name, h.Number)
}

func (k *Client) Coordinator(group string) *Conn {
	if n := len(k.Leaders[GroupsTopic]); n > 0 {
		return k.leader(GroupsTopic, proto.PartitionForKey([]byte(group), uint32(n)))
	}
	k.Refresh(GroupsTopic)
	return k.AnyNode()
}

// HandleError handles a request that a partition failed to serve.
func (k *Client) HandleError(h *History, what string, e *proto.Error) {
	k.Refresh(h.Topic.Name)
	if e == nil {
		return
	}
	h.LastError = e
	// A lagging node may not know the topic yet.
	if !IsTransient(e) && e.Code != proto.CodeUnknownTopic && !h.Topic.Deleted {
		h.Fail("%s is told %v", what, e)
	}
}

// Retry retries a request on any node until done accepts the response.
func (k *Client) Retry(m proto.Message, done func(proto.Message, *proto.Error) bool) {
	k.Changes++
	busy, over := false, false
	k.Every(50e6, func() bool {
		if over {
			k.Changes--
		} else if p := k.AnyNode(); p != nil && !busy {
			busy = true
			p.Request(m, func(m proto.Message, e *proto.Error) { busy, over = false, done(m, e) })
		}
		return !over
	})
}

// ItemError returns the error of a response item, or nil.
func ItemError(e *proto.Error) *proto.Error {
	if e.Failed() {
		return e
	}
	return nil
}

// AskLeader repeats a request to a partition's leader until done accepts the response.
func (c *Cluster) AskLeader(h *History, request proto.Message, done func(proto.Message) bool) {
	c.Changes++
	busy, over := false, false
	c.Every(50e6, func() bool {
		if over {
			c.Changes--
		} else if p := c.Admin.LeaderOf(h); p != nil && !busy && p.HasRoom(request.Size()+64) {
			busy = true
			p.Request(request, func(m proto.Message, e *proto.Error) {
				if busy, over = false, m != nil && done(m); !over {
					c.Admin.HandleError(h, request.Command().String(), e)
				}
			})
		}
		return !over
	})
}

func FirstItemError(m proto.Message) *proto.Error {
	switch m := m.(type) {
	case *proto.CommitOffsetResponse:
		return ItemError(&m.Items[0].Error)
	case *proto.FetchOffsetsResponse:
		return ItemError(&m.Items[0].Error)
	case *proto.ListOffsetsResponse:
		return ItemError(&m.Items[0].Error)
	case *proto.DescribeQueueResponse:
		return ItemError(&m.Items[0].Error)
	case *proto.LeaseResponse:
		if len(m.Errors) > 0 {
			return &m.Errors[0].Error
		}
	case *proto.SettleResponse:
		for i := range m.Ranges {
			if e := ItemError(&m.Ranges[i].Error); e != nil {
				return e
			}
		}
	}
	return nil
}
