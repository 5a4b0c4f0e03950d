package shard

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file handles a member's ticks, messages and turns.

// boot starts the member, once the store accepts records.
func (m *member) boot() {
	machine := m.admin.machine
	machine.Ports.Log.Info("the node looks for its cluster",
		"metadata_epoch", m.admin.metadata.Epoch())
	machine.ReadClock() // recovery may have taken a while
	m.bootedAt = machine.Now
	m.Expire()
}

// Expire runs one tick.
func (m *member) Expire() {
	machine := m.admin.machine
	if machine.Stopping {
		return
	}
	machine.Wheel.Arm(&m.timer, m, machine.Now+int64(memberTick))
	if m.mustForce() {
		m.force()
	}
	if m.group != nil {
		m.group.Tick()
		m.stepDue = true
	}
	if m.recovers() {
		m.recoverStep()
	} else {
		m.renewToken()
		m.register()
		m.checkStale()
		m.publishSilent()
		m.checkStop()
		m.admin.reserveAhead()
	}
	m.reportWaiting()
	if !m.admin.ready && machine.Now >= m.waitsAt {
		if m.waitsAt > 0 {
			machine.Ports.Log.Warn("the start waits for other nodes of the cluster",
				"reason", m.waitsFor())
		}
		m.waitsAt = machine.Now + int64(waitsEvery)
	}
}

// waitsFor returns the reason why this node is not ready.
func (m *member) waitsFor() string {
	switch {
	case m.recovers():
		return "this node's metadata is corrupt; the node can fetch a copy once the other nodes have elected a controller"
	case m.group == nil:
		return "this node has not joined a cluster yet, and some of cluster.seeds are unreachable"
	case m.group.Status().Leader == 0:
		return fmt.Sprintf("a majority of the metadata voters %v must be up; this node is connected to %v. If addresses have changed, list the new ones in cluster.seeds",
			m.group.Members().Voters, m.living())
	case !m.registered():
		return "the cluster has not registered this node yet"
	case m.founding && !m.hasVoters():
		return "the new cluster does not have all its metadata voters yet: start every node in cluster.seeds"
	}
	return "this node is still opening its partitions"
}

// register announces this startup to the cluster, and retries until it is registered.
func (m *member) register() {
	machine := m.admin.machine
	if err := m.checkHistory(); err != nil {
		machine.fatal = err
		return
	}
	if !m.began || m.group == nil || m.registered() && !m.tokenPending() || machine.Now < m.registerAt {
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
	if m.tokenPending() {
		command.History = m.durable
	}
	if m.group.Status().Leader != 0 {
		m.propose(&change{admin: m.admin, command: command, answered: true})
		return
	}
	// A node that is not in the group yet, or whose address has changed, hears from no leader. Any
	// node can forward the registration.
	machine.Tell(&mail.Message{Kind: mail.MessageNodeStart, From: machine.Address(),
		Body: cluster.AppendCommand(nil, command)})
}

// receive handles messages from other nodes and events on their connections.
func (m *member) receive(r *mail.Message) {
	machine := m.admin.machine
	if machine.Stopping {
		return
	}
	if m.recovers() && r.Kind != mail.MessageRefused && r.Kind != mail.MessageExpelled {
		m.receiveState(r)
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
			machine.Ports.Log.Warn("received an invalid message from another node",
				"node", int(r.From.Node), "error", err)
		}
	case mail.MessageNodeStart:
		command, err := cluster.ParseCommand(r.Body)
		if start, ok := command.(*cluster.NodeStart); err == nil && ok && m.group != nil &&
			start.Node == r.From.Node &&
			m.admin.metadata.Retired(start.Node, start.Incarnation) == nil {
			if n := m.admin.metadata.Node(start.Node); n == nil || n.Start < start.Start {
				_, _ = m.group.Propose(r.Body) // the sender retries until it is registered
			}
		}
	case mail.MessageFound:
		if m.group == nil && m.kept.Promise == (consensus.Promise{}) {
			m.expected = slices.Compact(slices.Sorted(slices.Values(parseNodeIDs(r.Body))))
			m.expectVoters()
			m.found()
		}
	case mail.MessageJoin:
		if m.group == nil {
			m.expectVoters()
			m.begin(m.kept)
		}
	case mail.MessageAwaitMetadata:
		if len(m.awaiting) < awaitingMax { // otherwise the sender retries
			m.awaiting = append(m.awaiting, *r)
		}
	case mail.MessageWrote:
		m.wrote = true
		m.renewToken()
	case mail.MessageHeard:
		m.pinged(r)
	case mail.MessageEnded:
		m.nodeEnded(r.From.Node)
	case mail.MessageReplicaReport:
		m.reported(r)
	case mail.MessageExpelled:
		machine.fatal = fmt.Errorf("the cluster refused this node: %s", r.Body)
	case mail.MessageRefused:
		if !m.registered() {
			machine.fatal = fmt.Errorf("the cluster refused to admit this node: %s", r.Body)
		}
	}
}

// run does the member's work for one turn.
func (m *member) run() {
	a := m.admin
	if a.machine.Stopping {
		return
	}
	m.keep()
	if m.group != nil {
		m.proposeAgain()
		for i := 0; i < len(m.ended); i++ { // end may propose again
			m.end(m.ended[i])
		}
		m.ended = m.ended[:0]
		m.runController()
		m.group.Flush()
		m.mark()
	}
	m.keep()
	if !a.ready && m.mayServe() && a.applied == nil && a.queued.Len() == 0 {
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

// stop fails the requests that wait for the group.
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
