package shard

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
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

	control
	awaiting []mail.Message // questions of other nodes for an epoch that clients do not see

	timer      port.Timer
	registerAt int64
	waitsAt    int64 // when it is said next that the start waits
}

// open goes on where the last start has ended, before partitions are opened.
func (m *member) open() error {
	a := m.admin
	options := &a.machine.Options
	if options.Cluster == nil {
		if m.start > 0 {
			return errors.New("this data folder belongs to a node of a cluster: set cluster.listen, as it was before")
		}
		return nil
	}
	m.proposed, m.heard = make(map[consensus.Token]*change), make(map[core.NodeID]int64)
	m.hears, m.gone = make(map[core.NodeID][]core.NodeID), make(map[core.NodeID]bool)
	m.start++
	options.Rules.Down = m.down
	switch {
	case m.kept.Snapshot.Index > 0:
		m.begin(m.kept)
	case !options.Cluster.Seeds:
		m.found()
	case !a.metadata.Unused():
		return errors.New("this data folder has topics, so it can found a cluster and not join one: start it once with cluster.listen and without cluster.seeds")
	default:
		a.metadata = cluster.NewMetadata(m.options())
		m.show()
	}
	if _, err := a.metadata.PlanRegister(options.Rules.Node, options.Incarnation); err != nil {
		return err
	}
	// Behind what founds a cluster: a state that is taken between the two would lack the topics.
	m.records.Push(&memberRecord{value: binary.BigEndian.AppendUint64(
		[]byte{memberRecordVersion, recordStart}, m.start)})
	return nil
}

func (m *member) options() cluster.Options {
	o := m.admin.machine.Options.Metadata
	o.ClusterID = m.clusterID
	return o
}

// Start counts the starts of the data folder.
func (m *Machine) Start() uint64 { return m.admin.member.start }

// found begins a cluster with what this node has.
func (m *member) found() {
	options := &m.admin.machine.Options
	m.clusterID = options.Metadata.ClusterID
	state := m.admin.metadata.Clone()
	for _, c := range []cluster.Command{&cluster.FeatureFinalize{Level: core.LevelCluster},
		cluster.PlanDefaults(options.Metadata.Defaults)} {
		_, err := state.Apply(c)
		core.Assert(err == nil, "a single node can found a cluster")
	}
	w := &consensus.Write{Promise: consensus.Promise{Term: 1, Commit: 1},
		Snapshot: &consensus.Snapshot{Index: 1, Term: 1,
			Members: consensus.Members{Voters: []core.NodeID{options.Rules.Node}},
			State:   m.encode(state)}}
	m.write(w, false)
	m.begin(consensus.Kept{Snapshot: *w.Snapshot, Promise: w.Promise})
}

func (m *member) begin(kept consensus.Kept) {
	options := &m.admin.machine.Options
	m.group = consensus.New(consensus.Options{
		Node: options.Rules.Node, Incarnation: options.Incarnation, Start: m.start,
		Storage: m, Links: m, Machine: m,
	}, kept)
	m.marked, _ = m.group.Position()
	m.marking = m.marked
	m.show()
}

// show lets this node's threads know the newest state.
func (m *member) show() {
	m.expected = slices.DeleteFunc(m.expected, func(id core.NodeID) bool {
		return m.admin.metadata.Node(id) != nil
	})
	m.admin.machine.Ports.Members.Publish(m.admin.metadata.View())
}

// boot begins to take part, when the store takes records.
func (m *member) boot() { m.Expire() }

// registered says whether the cluster knows of this start of the node.
func (m *member) registered() bool {
	n := m.admin.metadata.Node(m.admin.machine.Options.Rules.Node)
	return n != nil && n.Start == m.start && n.Incarnation == m.admin.machine.Options.Incarnation
}

// Expire is the beat.
func (m *member) Expire() {
	machine := m.admin.machine
	if machine.Stopping {
		return
	}
	machine.Wheel.Arm(&m.timer, m, machine.Now+int64(memberTick))
	if m.group != nil {
		m.group.Tick()
		m.stepDue = true
	}
	m.register()
	m.publishSilent()
	m.admin.reserveAhead()
	if !m.admin.ready && machine.Now >= m.waitsAt {
		if m.waitsAt > 0 {
			machine.Ports.Log.Warn("the start waits for other nodes of the cluster",
				"reason", m.waitsFor())
		}
		m.waitsAt = machine.Now + int64(waitsEvery)
	}
}

// waitsFor says what keeps this node from being ready.
func (m *member) waitsFor() string {
	switch {
	case m.group == nil:
		return "it belongs to no cluster, and not all of cluster.seeds answer"
	case m.group.Status().Leader == 0:
		return "most of the nodes that decide about the metadata have to be up"
	}
	return "the cluster has not registered it yet"
}

// register tells the cluster that this node has started, until it knows.
func (m *member) register() {
	machine := m.admin.machine
	if !m.began || m.registered() || machine.Now < m.registerAt {
		return
	}
	m.registerAt = machine.Now + int64(registerEvery)
	options := &machine.Options
	if err := m.admin.metadata.Retired(options.Rules.Node, options.Incarnation); err != nil {
		machine.fatal = errors.New(err.Text)
		return
	}
	command := &cluster.NodeStart{Node: options.Rules.Node, Incarnation: options.Incarnation,
		Start: m.start, Level: core.LevelNewest, ReplicasMax: core.PartitionsPerNodeMax,
		Listeners: options.Cluster.Listeners, Shards: uint16(options.Shards),
		Rack: options.Cluster.Rack}
	if m.group != nil && m.group.Status().Leader != 0 {
		m.propose(&change{admin: m.admin, command: command, answered: true})
		return
	}
	// Who does not belong to the group yet, or is looked for at an address that it had before,
	// hears of no leader. Any node passes it on.
	machine.Tell(&mail.Message{Kind: mail.MessageNodeStart, From: machine.Address(),
		Body: cluster.AppendCommand(nil, command)})
}

// receive takes what other nodes, and the connections with them, tell.
func (m *member) receive(r *mail.Message) {
	machine := m.admin.machine
	if machine.Stopping {
		return
	}
	switch r.Kind {
	case mail.MessageConsensus:
		if m.group == nil {
			return
		}
		err := m.group.Step(r.From.Node, r.Body)
		if errors.Is(err, consensus.ErrTailLost) {
			machine.fatal = err
		} else if err != nil {
			machine.Ports.Log.Warn("a message of another node makes no sense",
				"node", int(r.From.Node), "error", err)
		}
	case mail.MessageNodeStart:
		command, err := cluster.ParseCommand(r.Body)
		if start, ok := command.(*cluster.NodeStart); err == nil && ok && m.group != nil &&
			start.Node == r.From.Node &&
			m.admin.metadata.Retired(start.Node, start.Incarnation) == nil {
			if n := m.admin.metadata.Node(start.Node); n == nil || n.Start < start.Start {
				_, _ = m.group.Propose(r.Body) // it says so again until it is known
			}
		}
	case mail.MessageFound:
		if m.group == nil && m.kept.Promise == (consensus.Promise{}) {
			m.expected = slices.Compact(slices.Sorted(slices.Values(parseNodeIDs(r.Body))))
			m.found()
		}
	case mail.MessageJoin:
		if m.group == nil {
			m.begin(m.kept)
		}
	case mail.MessageAwaitMetadata:
		if len(m.awaiting) < awaitingMax { // else it is asked again
			m.awaiting = append(m.awaiting, *r)
		}
	case mail.MessageHeard:
		m.pinged(r)
	case mail.MessageEnded:
		m.nodeEnded(r.From.Node)
	case mail.MessageReplicaReport:
		m.reported(r)
	case mail.MessageRefused:
		if !m.registered() {
			machine.fatal = fmt.Errorf("this node is not taken into the cluster: %s", r.Body)
		}
	}
}

// run does what the turn has brought.
func (m *member) run() {
	a := m.admin
	if a.machine.Stopping {
		return
	}
	m.keep()
	if m.group != nil {
		m.proposeAgain()
		for i := 0; i < len(m.ended); i++ { // what ends may propose anew
			m.end(m.ended[i])
		}
		m.ended = m.ended[:0]
		m.runController()
		m.group.Flush()
		m.mark()
	}
	m.keep()
	if !a.ready && m.registered() && a.applied == nil && a.queued.Len() == 0 {
		a.publish()
	}
	if view := a.machine.Ports.View(); len(m.awaiting) > 0 && view != nil {
		m.awaiting = slices.DeleteFunc(m.awaiting, func(r mail.Message) bool {
			seen := view.Epoch() >= r.Epoch
			if seen {
				a.machine.AnswerQuestion(r.From, r.Question, mail.Message{})
			}
			return seen
		})
	}
}

// Send takes a message of the group to another member.
func (m *member) Send(to core.NodeID, message []byte) {
	machine := m.admin.machine
	machine.Tell(&mail.Message{Kind: mail.MessageConsensus, From: machine.Address(),
		To: machine.AddressAt(to, core.MetadataPartition), Body: message})
}

// stop refuses what waits for the group.
func (m *member) stop() {
	for _, r := range m.asking {
		if r.Stop() {
			m.admin.machine.Refuse(&r.Request, port.ErrShuttingDown)
		}
	}
	m.asking = nil
	var unanswered []*change
	for _, token := range slices.Sorted(maps.Keys(m.proposed)) {
		unanswered = append(unanswered, m.proposed[token])
	}
	for _, c := range append(unanswered, m.again...) {
		if _, start := c.command.(*cluster.NodeStart); !start {
			c.fail(port.ErrTimedOutRequest)
		}
	}
	m.proposed, m.again = nil, nil
}
