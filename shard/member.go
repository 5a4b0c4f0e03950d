package shard

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// memberTick is the beat of the metadata group.
	memberTick = 100 * time.Millisecond

	// registerEvery is the pause between two attempts to register this node.
	registerEvery = 500 * time.Millisecond

	// waitsEvery is how often a start that waits for others says so.
	waitsEvery = 10 * time.Second

	// keptEntriesMax is how many entries are remembered behind the last state.
	keptEntriesMax = 4096

	// spreadWaitMax is how long a change waits for other nodes to follow, and how long ago these
	// may have been heard.
	spreadWaitMax = 1500 * time.Millisecond

	// awaitingMax bounds the questions of other nodes that wait for an epoch.
	awaitingMax = 1024
)

// member is this node's part in the metadata group: it keeps what the group writes in the log of
// the metadata partition, carries its messages, and hands what it decides to admin.
//
// The log is appended to and never cut: a write says which indexes its entries have, and takes the
// place of what was written for them before. A command becomes effective on this node when the log
// says that it is applied (mark): a start opens every partition that may hold records without
// having to ask anybody.
//
// Invariant: kept is what a start would find if all records in the log were durable.
type member struct {
	admin     *admin
	group     *consensus.Group // nil while this node belongs to no cluster
	clusterID string
	kept      consensus.Kept
	start     uint64 // of the data folder, this one included
	began     bool   // start is durable

	// expected are the seeds with which this start has founded the cluster, until they register.
	expected []core.NodeID

	records core.Queue[*memberRecord] // that the log has not taken
	written core.Queue[*memberRecord] // that are not durable
	marked  core.Index                // durably known as applied
	marking core.Index

	proposed map[consensus.Token]*change
	again    []*change // to be proposed when there is a leader
	asking   []*asked  // requests that wait for the newest state
	// confirming is the term in which it was asked for
	confirming core.Term
	ended      []ended // what the group has told since the last turn

	tokens
	recovery
	readiness
	control
	awaiting []mail.Message // questions of other nodes for an epoch that clients do not see

	timer      port.Timer
	bootedAt   int64
	registerAt int64
	waitsAt    int64 // when it is said next that the start waits
}

func (m *member) options() cluster.Options {
	o := m.admin.machine.Options.Metadata
	o.ClusterID = m.clusterID
	return o
}

// Start counts the starts of the data folder.
func (m *Machine) Start() uint64 { return m.admin.member.start }

// show lets this node's threads know the newest state.
func (m *member) show() {
	m.expected = slices.DeleteFunc(m.expected, func(id core.NodeID) bool {
		return m.admin.metadata.Node(id) != nil
	})
	m.admin.machine.Ports.Members.Publish(m.admin.metadata.View())
}

// registered says whether the cluster knows of this start of the node.
func (m *member) registered() bool { return m.registeredIn(m.admin.metadata) }

func (m *member) registeredIn(state *cluster.Metadata) bool {
	n := state.Node(m.admin.machine.Options.Rules.Node)
	return n != nil && n.Start == m.start && n.Incarnation == m.admin.machine.Options.Incarnation &&
		m.history.Includes(n.Token)
}

// Send takes a message of the group to another member.
func (m *member) Send(to core.NodeID, message []byte) {
	machine := m.admin.machine
	machine.Tell(&mail.Message{Kind: mail.MessageConsensus, From: machine.Address(),
		To: machine.AddressAt(to, core.MetadataPartition), Body: message})
}
