package shard

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// asked is a request that waits until this node has applied all earlier changes.
type asked struct {
	port.RequestTimeout
	token consensus.Token
}

type ended struct {
	token   consensus.Token
	outcome consensus.Outcome
}

// propose proposes a change to the group, or queues it until there is a leader.
func (m *member) propose(c *change) {
	if c.deadline == 0 {
		c.deadline = m.admin.machine.Now + int64(m.admin.machine.Options.RequestTimeout)
	}
	token, err := consensus.Token(0), error(consensus.ErrNoLeader)
	if m.group != nil {
		command := c.command
		if c.guard != nil {
			command = &cluster.Guarded{Guard: *c.guard, Command: command}
		}
		token, err = m.group.Propose(cluster.AppendCommand(nil, command))
	}
	if err != nil {
		m.again = append(m.again, c)
		return
	}
	m.proposed[token] = c
}

func (m *member) proposeAgain() {
	status := m.group.Status()
	if status.Leader == 0 || len(m.again) == 0 && len(m.asking) == 0 {
		return
	}
	if status.Term != m.confirming {
		m.confirming = status.Term
		for _, r := range m.asking {
			r.token = 0 // the former leader may never answer
		}
	}
	again := m.again
	m.again = nil
	for _, c := range again {
		if c.deadline < m.admin.machine.Now {
			m.lost(c)
			continue
		}
		m.propose(c)
	}
	for _, r := range m.asking {
		if r.token == 0 {
			r.token, _ = m.group.Confirm()
		}
	}
}

// lost fails a change whose outcome is unknown.
func (m *member) lost(c *change) {
	if _, ok := c.command.(*cluster.NodeStart); !ok { // a registration is retried instead
		c.fail(port.ErrTimedOutRequest)
	}
}

// confirm holds a request until this node has applied all earlier changes.
func (m *member) confirm(r *mail.Request) {
	machine := m.admin.machine
	if len(m.asking) >= changesMax {
		machine.Refuse(r, errOverloadedAdmin)
		return
	}
	if body, ok := r.Body.(*proto.AlterClusterRequest); ok && body.ValidateOnly && m.stale != "" {
		machine.Refuse(r, proto.CodeNotLeader.Errorf("node %d cannot plan the change because %s; nothing was changed (see pulsectl cluster health)",
			machine.Options.Rules.Node, m.stale))
		return
	}
	waiting := new(asked)
	machine.Await(&waiting.RequestTimeout, r)
	m.asking = append(m.asking, waiting)
}

// Done records the outcome of a proposal or a confirmation.
func (m *member) Done(token consensus.Token, o consensus.Outcome) {
	m.ended = append(m.ended, ended{token, o})
}

func (m *member) end(e ended) {
	delete(m.underWay, e.token)
	if i := slices.IndexFunc(m.asking, func(r *asked) bool { return r.token == e.token }); i >= 0 {
		r := m.asking[i]
		if e.outcome.Verdict != consensus.Committed && !r.Expired() {
			r.token = 0 // retry the confirmation
			return
		}
		m.asking = slices.Delete(m.asking, i, i+1)
		if r.Stop() {
			m.admin.receive(&r.Request)
		}
		return
	}
	c := m.proposed[e.token]
	if c == nil {
		return
	}
	delete(m.proposed, e.token)
	switch e.outcome.Verdict {
	case consensus.Unknown:
		m.lost(c)
	case consensus.Refused:
		m.again = append(m.again, c)
	default:
		applied, _ := e.outcome.Result.(*change)
		switch {
		case applied == nil:
			m.lost(c)
		case applied.refused != nil:
			c.fail(applied.refused)
		case applied.over:
			m.spread(c, applied.outcome.Epoch)
		default:
			applied.asker = c
		}
	}
}

// Apply applies a command that the group has committed.
func (m *member) Apply(at core.Index, b []byte) any {
	a := m.admin
	command, err := cluster.ParseCommand(b)
	if err != nil {
		a.machine.fatal = fmt.Errorf("metadata entry %d: %w", at, err)
		return nil
	}
	registered := a.machine.registeredIn(a.metadata)
	outcome, refused := a.metadata.Apply(command)
	if !a.serving {
		return nil
	}
	c := &change{admin: a, command: command, outcome: outcome, refused: refused, at: at,
		answered: true}
	if refused == nil {
		if c.state = a.state(); outcome.Defaults || !registered && a.machine.registeredIn(c.state) {
			c.outcome.Partitions = partitionIDs(c.state)
		}
		a.queued.Push(c)
	}
	m.show()
	return c
}

// state returns a copy of the current metadata, which later commands don't affect.
func (a *admin) state() *cluster.Metadata {
	a.metadata.View() // build the view once, so that the copy shares it
	return a.metadata.Clone()
}

// Snapshot returns the state to send to a member that is far behind.
func (m *member) Snapshot() []byte { return m.encode(m.admin.metadata) }

func (m *member) encode(state *cluster.Metadata) []byte {
	id := make([]byte, clusterIDBytes)
	copy(id, clusterIDOf(m.clusterID))
	return state.AppendSnapshot(id)
}

// clusterIDOf decodes a hexadecimal cluster ID.
func clusterIDOf(id string) []byte {
	b := make([]byte, 0, clusterIDBytes)
	_, _ = fmt.Sscanf(id, "%x", &b)
	return b
}

// Restore installs another member's snapshot and queues the resulting changes.
func (m *member) Restore(state []byte) {
	a := m.admin
	before := a.metadata.View()
	if len(state) < clusterIDBytes {
		a.machine.fatal = errMemberRecord
		return
	}
	m.clusterID = fmt.Sprintf("%x", state[:clusterIDBytes])
	a.metadata = cluster.NewMetadata(m.options())
	if err := a.metadata.Restore(state[clusterIDBytes:]); err != nil {
		a.machine.fatal = err
		return
	}
	if !a.serving {
		return
	}
	after := a.metadata.View()
	list := func(c cluster.Change) {
		c.Epoch = after.Epoch()
		a.queued.Push(&change{admin: a, outcome: c, state: a.state(), answered: true})
	}
	before.TopicsAfter("", func(t *core.Topic) bool {
		if after.TopicByID(t.ID) == nil {
			list(cluster.Change{Topic: t, PartitionsBefore: len(t.Partitions), Deleted: true})
		}
		return true
	})
	list(cluster.Change{Partitions: partitionIDs(a.metadata)})
	m.show()
}
