package loop

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// outlet is the machine's output. Responses are staged, then published to each reactor once per
// turn with a single kick.
type outlet struct {
	links     []*mail.Link
	responded []bool // by reactor: staged but not published
	messages  []*ring.SPSC[mail.Message]
	wakers    []waker // of the shards
	posted    []bool  // by shard
	handoff   handoff
	// intercept receives messages instead of the rings. It is nil outside simulations.
	intercept func(mail.Message)

	// Cluster nodes only.
	node         core.NodeID
	shard        core.ShardID
	nodes        *mail.Nodes
	peers        *peerLinks
	remoteStaged bool // messages for other nodes are staged
	views        *mail.Views
}

func newOutlet(links []*mail.Link, messages []*ring.SPSC[mail.Message], wakers []waker,
	views *mail.Views) *outlet {
	return &outlet{links: links, responded: make([]bool, len(links)), messages: messages,
		wakers: wakers,
		posted: make([]bool, len(messages)), views: views}
}

// Respond stages a response for a reactor.
func (o *outlet) Respond(reactor int, a *mail.Response) bool {
	responses := o.links[reactor].Responses
	slot := responses.NextSlot()
	if slot == nil {
		o.flushResponses() // publish the staged responses, or the ring never drains
		return false
	}
	*slot = *a
	responses.StageSlot()
	o.responded[reactor] = true
	if a.Batches == nil {
		o.handoff.add(0)
	} else {
		o.handoff.add(a.Batches.Bytes)
	}
	return true
}

// Message stages a message for another shard.
func (o *outlet) Message(m *mail.Message) bool {
	if o.nodes != nil && m.To.Node != o.node {
		return o.sendRemote(m)
	}
	if o.intercept != nil {
		o.intercept(*m)
		return true
	}
	to := m.To.Shard
	if !o.messages[to].Stage(*m) {
		return false
	}
	o.posted[to] = true
	return true
}

// sendRemote stages a message for another node. It copies the content, because the shard may reuse
// the memory before the message is sent.
func (o *outlet) sendRemote(m *mail.Message) bool {
	body := m.AppendBody(make([]byte, 0, 64+len(m.Body)+len(m.Batch)+len(m.Group)))
	staged := o.nodes.Shards[o.shard].Out.Stage(mail.Message{Kind: m.Kind, From: m.From, To: m.To,
		Body: body})
	o.remoteStaged = o.remoteStaged || staged
	return staged
}

// Publish makes a new view visible to all reactors. It also wakes the shards, because an idle one must react to
// added partitions before their consumers do.
func (o *outlet) Publish(v core.View) {
	o.views.Publish(v)
	for _, w := range o.wakers {
		w.Kick()
	}
}

func (o *outlet) flushResponses() {
	for i, staged := range o.responded {
		if staged {
			o.responded[i] = false
			o.links[i].Responses.Publish()
			o.handoff.kick(o.links[i].Reactor)
		}
	}
}

func (o *outlet) flush() {
	o.flushResponses()
	for i, staged := range o.posted {
		if staged {
			o.posted[i] = false
			o.messages[i].Publish()
			o.wakers[i].Kick()
		}
	}
}

// flushNodes publishes everything staged for other nodes, with a single kick for each thread.
func (o *outlet) flushNodes() {
	if o.peers == nil {
		return
	}
	o.peers.flush()
	if o.remoteStaged {
		o.remoteStaged = false
		o.nodes.Shards[o.shard].Out.Publish()
		o.nodes.Kicker.Kick()
	}
}
