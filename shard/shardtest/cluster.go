package shardtest

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file starts a node as a cluster of one. Such a node decides metadata changes through Raft and
// serves its partitions from replicas, but it has no peers.

const (
	// nodeID is the ID of every test node.
	nodeID = 1

	// bootstrapTime is how long a new cluster has to register its node.
	bootstrapTime = 500 * time.Millisecond

	// failoverWait is slightly longer than a new leader waits for workers to ack or nack the jobs
	// that they leased from the previous leader.
	failoverWait = 1020 * time.Millisecond
)

// addCluster turns a shard's ports and options into those of a cluster node.
func (n *Node) addCluster(ports *port.Ports, options *port.Options, members *mail.Views) {
	ports.Members, ports.Links = members, noLinks{}
	ports.ClusterClock = &core.ClusterClock{Machine: n.Clock, SkewMax: core.DurationUnlimited}
	ports.ClusterClock.Agree(n.AgreedTime)
	ports.SetStale = func(string) {}
	ports.SetAhead = func(core.NodeID) {}
	ports.SetQuorum = func(bool) {}
	ports.SetExited = func(core.NodeID, int64) {}
	ports.SetSilent = func([]mail.LostNode) {}
	if options.Metadata.ClusterID == "test" { // Raft stores the ID as 16 bytes
		options.Metadata.ClusterID = "000102030405060708090a0b0c0d0e0f"
	}
	options.Cluster = &port.Cluster{Probes: new(mail.Probes), BootstrapIfEmpty: core.BootstrapAlone,
		Limits: replica.Limits{SuspectTimeout: core.DurationUnlimited, CopyRate: int64(core.SizeUnlimited)}}
}

// awaitCluster advances the clock until the node is registered and leads all its open partitions. A node
// ignores the order to bootstrap if it already belongs to a cluster.
func (n *Node) awaitCluster() {
	n.Metadata().Message(&mail.Message{Kind: mail.MessageBootstrap})
	for range 1000 {
		if n.RunUntilIdle(); n.Metadata().Ready() && n.leadsAll() {
			return
		}
		n.Clock.Advance(10 * time.Millisecond)
	}
	n.T.Fatal("the cluster of one did not start")
}

func (n *Node) leadsAll() bool {
	for _, m := range n.Machines {
		s := m.Snapshot()
		unopened := slices.DeleteFunc(s.Partitions, func(p shard.PartitionSnapshot) bool { return !p.Unavailable })
		if s.Leaders+len(unopened) < s.Replicas {
			return false
		}
	}
	return true
}

// LeadersActive reports whether the controller has activated every partition's leader, and the
// shards have applied that. In a cluster, it happens shortly after a topic is created.
func (n *Node) LeadersActive() bool {
	state := n.Service().State()
	active := n.View.Epoch() == state.Epoch()
	state.LeaderAssignments(func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		active = active && a.Active
		return active
	})
	return active
}

// Depose tells a cluster's node that another node now leads one of a topic's partitions. It runs no
// turn, so a request that has just arrived finds a leader that no quorum will confirm.
func (n *Node) Depose(topic *core.Topic, number core.PartitionNumber) {
	changed := *topic
	changed.Partitions = slices.Clone(topic.Partitions)
	p := &changed.Partitions[number]
	p.Leader, p.Voters = nodeID+1, []core.NodeID{nodeID, nodeID + 1}
	p.LeaderEpoch = n.Owner(p.ID).Parts(p.ID).LeaderEpoch() + 1
	n.Configure(p.ID, &changed)
}

// Ticks returns the number of timers that are always armed. A cluster node has one for Raft, and two for
// each shard: its replicas and its health.
func (n *Node) Ticks() int {
	if !clustered {
		return 0
	}
	return 2*len(n.Machines) + 1
}

// Timers returns the number of armed timers on all shards, not counting Ticks.
func (n *Node) Timers() int {
	armed := 0
	for _, m := range n.Machines {
		armed += m.Wheel.Armed
	}
	return armed - n.Ticks()
}

// noLinks are the replication links of a node without peers, which must never use them.
type noLinks struct{}

const errNoPeers = "a cluster of one has no peers to replicate to"

func (noLinks) SendBatch(link.Address, []link.Entry, []byte, *core.Slab) bool { panic(errNoPeers) }
func (noLinks) Send(link.Address, link.MessageKind, []byte) bool              { panic(errNoPeers) }
func (noLinks) Respond(link.Address, link.MessageKind, []byte) bool           { panic(errNoPeers) }
func (noLinks) Ack(*replica.Delivery)                                         { panic(errNoPeers) }
