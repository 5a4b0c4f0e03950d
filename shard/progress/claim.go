package progress

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// A takeover (a new owner claiming a partition) or a seek can reach a partition after its group was
// deleted, and the partition cannot distinguish that from a new group. So after each one, the shard
// asks the coordinator whether the group exists, and deletes the state if not. A new group with the
// same name is unaffected, because its epochs are higher than those of all earlier groups.

const (
	// claimChecksMax limits a shard's claimCheck requests in flight.
	claimChecksMax = 64

	// claimsMax limits the claims that are waiting for a claimCheck. At the limit, requests to take
	// over a partition are rejected.
	claimsMax = 16_384

	// nodeDeletionTimeout is how long deleteOnAllShards waits. A shard never responds if it has lost a leadership
	// meanwhile, so the claim is then checked again.
	nodeDeletionTimeout = 5 * time.Second
)

// claim records that a group took ownership of partitions on this shard, and under which epoch.
type claim struct {
	group  string
	epoch  int64
	topics mail.TopicFilter
	native bool // a native client may now commit
	// mapVersion is that of the node's shard map before the takeovers. If it has changed, they may be on other shards.
	mapVersion uint64
}

// claimCheck asks whether the group of a claim exists.
type claimCheck struct {
	port.RPC
	shard *Shard
	claim claim
}

var claimChecks = port.NewPool[claimCheck]()

// claimed queues a claim after a group has taken over a partition. Consecutive takeovers by one
// group are merged into one claim.
func (m *Shard) claimed(e *offsetstate.Entry, topic string, native bool) {
	var topics mail.TopicFilter
	if m.TracksGroupTopics() {
		topics = mail.OnlyTopic(topic)
	}
	if n := m.claims.Len(); n > 0 && m.claims.At(n-1).group == e.Group {
		last := m.claims.At(n - 1)
		last.epoch, last.topics = max(last.epoch, e.Epoch), last.topics.Union(topics)
		last.native = last.native || native
		return
	}
	m.claims.Push(claim{e.Group, e.Epoch, topics, native, m.mapVersion()})
}

func (m *Shard) mapVersion() uint64 {
	if m.Ports.Shards == nil {
		return 0
	}
	return m.Ports.Shards.Version()
}

// reportOnly is the epoch of a claim that deletes nothing if the group is unknown.
const reportOnly = -1

// reportCommit tells the coordinator about a native client's first commit since the coordinator could last
// copy the offset. The commit doesn't wait for that, because it must work without the coordinator.
func (cs *Log) reportCommit(group string) {
	m := cs.shard
	// Reports wait for as long as their coordinator is offline, so they must leave room for takeovers.
	if !m.IndexesOffsets() || m.checking+m.claims.Len() >= claimChecksMax/2 { // the next commit tries again
		return
	}
	reported := cs.Table.SwapReported(group, true)
	if !reported {
		m.claimed(&offsetstate.Entry{Group: group, Epoch: reportOnly}, cs.Topic.Name, true)
	}
}

// mayCheck reports whether another claim may be checked now.
func (m *Shard) mayCheck() bool { return m.checking < claimChecksMax && m.CanSendRPC() }

// CheckClaims asks the coordinators whether the groups of pending claims exist.
func (m *Shard) CheckClaims() {
	for m.claims.Len() > 0 && m.mayCheck() {
		c := m.claims.Pop()
		coordinator, found := m.coordinatorOf(c.group)
		if !found {
			continue
		}
		check := claimChecks.Get(m.Shard)
		check.shard, check.claim = m, c
		m.checking++
		kind := mail.MessageFindGroup
		if c.native && m.IndexesOffsets() {
			kind = mail.MessageTakeover
		}
		m.SendRPC(&check.RPC, check, &mail.Message{Kind: kind, Group: c.group, Body: c.topics.Body(),
			Partition: coordinator})
	}
}

// coordinatorOf returns the partition of a group's coordinator, or false if there is no groups topic.
func (m *Shard) coordinatorOf(group string) (core.PartitionID, bool) {
	if t := m.FindTopic(core.GroupsTopic); t != nil {
		return t.Partitions[proto.PartitionForKey([]byte(group), uint32(len(t.Partitions)))].ID, true
	}
	return 0, false
}

// OnResponse handles the coordinator's response. If the group does not exist, it deletes the group's
// state from the partitions that it has claimed.
func (c *claimCheck) OnResponse(response *mail.Message) {
	m, of := c.shard, c.claim
	*c = claimCheck{}
	claimChecks.Put(m.Shard, c)
	m.checking--
	switch {
	case response.Code != proto.CodeUnknownGroup || of.epoch == reportOnly:
	case of.mapVersion == m.mapVersion():
		d := &offsetDeletion{shard: m, claim: of}
		d.begin()
	default:
		m.deleteOnAllShards(of)
	}
}

// deleteOnAllShards deletes a group's state from all partitions that this node leads.
func (m *Shard) deleteOnAllShards(of claim) {
	f := m.NewFanout(nil)
	for shard := range core.ShardID(m.Options.Shards) {
		request := mail.Message{Kind: mail.MessageDeleteOffsets, To: mail.Address{Node: m.Options.Rules.Node, Shard: shard},
			Group: of.group, Epoch: m.Ports.View().Epoch(), Body: of.topics.Body()}
		request.SetOwnerEpoch(of.epoch)
		f.Send(&request)
	}
	m.checking++
	f.Await(nodeDeletionTimeout, func(complete bool) {
		if m.checking--; !complete {
			m.claims.Push(of)
		}
	})
}
