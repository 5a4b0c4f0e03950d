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
	// memberTick is the metadata group's tick interval.
	memberTick = 100 * time.Millisecond

	// registerEvery is the pause between two attempts to register this node.
	registerEvery = 500 * time.Millisecond

	// waitsEvery is how often a startup logs that it is waiting for other nodes.
	waitsEvery = 10 * time.Second

	// keptEntriesMax is how many entries are kept after the last snapshot.
	keptEntriesMax = 4096

	// spreadWaitMax is how long a change waits for other nodes to apply it, and how recently a node
	// must have been heard from to be waited for.
	spreadWaitMax = 1500 * time.Millisecond

	// awaitingMax limits the requests from other nodes that wait for a metadata epoch.
	awaitingMax = 1024
)

// member is this node's membership in the metadata group. It stores the group's writes in the
// metadata partition's log, carries its messages, and passes its decisions to admin.
//
// The log is append-only: each write names the indexes of its entries and supersedes earlier writes
// for them. A command takes effect on this node only once the log records it as applied (mark), so
// startup can open every partition that may hold records without asking other nodes.
//
// Invariant: kept is what a startup would find if all records in the log were durable.
type member struct {
	admin     *admin
	group     *consensus.Group // nil while this node belongs to no cluster
	clusterID string
	kept      consensus.Kept
	start     uint64 // the data directory's startup count, including this startup
	began     bool   // start is durable

	// expected lists the seeds that this startup bootstrapped the cluster with, until they
	// register.
	expected []core.NodeID

	records core.Queue[*memberRecord] // not yet appended to the log
	written core.Queue[*memberRecord] // appended but not yet durable
	marked  core.Index                // durably recorded as applied
	marking core.Index

	proposed map[consensus.Token]*change
	again    []*change // to be proposed when there is a leader
	asking   []*asked  // requests that wait for the newest state
	// confirming is the term in which those requests asked for confirmation.
	confirming core.Term
	ended      []ended // outcomes that the group has reported since the last turn

	tokens
	recovery
	readiness
	control
	awaiting []mail.Message // other nodes' requests for an epoch that is not published yet

	timer      port.Timer
	bootedAt   int64
	registerAt int64
	waitsAt    int64 // when to log next that startup is waiting
}

func (m *member) options() cluster.Options {
	o := m.admin.machine.Options.Metadata
	o.ClusterID = m.clusterID
	return o
}

// Start returns the data directory's startup count.
func (m *Machine) Start() uint64 { return m.admin.member.start }

// show publishes the newest state to this node's threads.
func (m *member) show() {
	m.expected = slices.DeleteFunc(m.expected, func(id core.NodeID) bool {
		return m.admin.metadata.Node(id) != nil
	})
	m.admin.machine.Ports.Members.Publish(m.admin.metadata.View())
}

// registered reports whether the cluster has registered this startup of the node.
func (m *member) registered() bool { return m.registeredIn(m.admin.metadata) }

func (m *member) registeredIn(state *cluster.Metadata) bool {
	n := state.Node(m.admin.machine.Options.Rules.Node)
	return n != nil && n.Start == m.start && n.Incarnation == m.admin.machine.Options.Incarnation &&
		m.history.Includes(n.Token)
}

// Send sends a consensus message to another member.
func (m *member) Send(to core.NodeID, message []byte) {
	machine := m.admin.machine
	machine.Tell(&mail.Message{Kind: mail.MessageConsensus, From: machine.Address(),
		To: machine.AddressAt(to, core.MetadataPartition), Body: message})
}
