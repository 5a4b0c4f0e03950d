package shard

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Only the leader knows whether a follower is in sync, but Kafka's tools ask any node. That node
// queries all leaders on demand, so an unmonitored cluster sends nothing.

const (
	// laggingTimeout is how long a client waits for all leaders to respond. One of them may just
	// have died.
	laggingTimeout = 100 * time.Millisecond

	laggingEntryBytes = 8 + 4
)

func (m *Machine) handleLaggingRequest(r *mail.Request) {
	request := *r
	m.gatherLagging(m.Addresses(m.Ports.View()), laggingTimeout, func(found mail.Lagging, _ bool) { m.Reply(&request, found) })
}

// stopCheckAddresses adds a shard of each node that leads nothing, because it may be shutting down.
func (m *Machine) stopCheckAddresses() []mail.Address {
	view := m.Ports.View()
	shards := m.Addresses(view)
	for _, b := range view.Brokers() {
		if b.Leaders == 0 && b.ID != m.Options.Rules.Node {
			shards = append(shards, mail.Address{Node: b.ID})
		}
	}
	return shards
}

// gatherLagging asks the shards that are on reachable nodes. complete is false if one of them has not
// responded in time.
func (m *Machine) gatherLagging(shards []mail.Address, wait time.Duration, done func(found mail.Lagging, complete bool)) {
	found := make(mail.Lagging)
	f := m.NewFanout(func(response *mail.Message) {
		for b := response.Body; len(b) >= laggingEntryBytes; b = b[laggingEntryBytes:] {
			id, node := core.PartitionID(binary.BigEndian.Uint64(b)), core.NodeID(binary.BigEndian.Uint32(b[8:]))
			if !slices.Contains(found[id], node) {
				found[id] = append(found[id], node)
			}
		}
	})
	for _, to := range shards {
		if !m.clustered() || !m.Ports.Members.Unreachable(to.Node) {
			f.Send(&mail.Message{Kind: mail.MessageListLagging, To: to})
		}
	}
	f.Await(wait, func(complete bool) { done(found, complete) })
}

// listLagging answers mail.MessageListLagging. A node that is shutting down also lists itself under
// core.MetadataPartition, an entry that older releases ignore.
func (m *Machine) listLagging(msg *mail.Message) {
	query, accepted := m.AcceptQuery(msg)
	if !accepted {
		return
	}
	var body []byte
	if m.replicas.shuttingDown {
		body = appendLagging(body, core.MetadataPartition, m.Options.Rules.Node)
	}
	for _, r := range m.replicas.bySlot {
		if r == nil || r.serving == nil {
			continue
		}
		for _, node := range r.assignment.Voters[:r.assignment.Voters.Count()] {
			if !r.log.InSync(node) {
				body = appendLagging(body, r.applied.ID, node)
			}
		}
	}
	m.RespondToQuery(query, mail.Message{Body: body})
}

func appendLagging(b []byte, id core.PartitionID, node core.NodeID) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(id)), uint32(node))
}

// describeReplicas responds with the lag of each of a partition's followers. A corrupt follower is not
// in sync, although it still receives new records until its repair starts.
func (p *partition) describeReplicas(r *mail.Request) {
	response := &proto.PartitionReplicas{Served: true, LeaderEpoch: int32(p.LeaderEpoch()),
		SizeBytes: uint64(max(0, p.Log.SizeBytes()))}
	for _, f := range p.Replica.Followers() {
		response.Followers = append(response.Followers, proto.FollowerLag{NodeID: uint32(f.Node),
			Voter: f.Voter, InSync: f.InSync && !p.local.awaitsRepair(f.Node), LagRecords: uint64(f.LagRecords),
			LagBytes: uint64(f.LagBytes), LagMs: uint64(time.Duration(f.LagNanos).Milliseconds())})
	}
	p.machine.Reply(r, response)
}
