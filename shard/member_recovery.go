package shard

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A node whose metadata log is corrupt starts twice. The first startup opens no partition and takes
// no part in the metadata group. It fetches the metadata from the controller (see
// consensus.RecoveryRequest), stores it in one record, and ends. The second is an ordinary startup.

// ErrMetadataRecovered ends a startup that has fetched and stored the metadata.
var ErrMetadataRecovered = errors.New("the metadata was recovered from the other nodes; start the node again")

const (
	// recoveredStartGap skips the startups whose registration may still be on its way.
	recoveredStartGap = core.HistoryTokensMax

	// recoveredToken is the value of the token that takes the place of the lost history.
	recoveredToken = 1
)

// recovery is a member's progress in replacing a corrupt metadata log.
type recovery struct {
	request     consensus.Token // 0 in an ordinary startup
	askAt       int64           // monotonic
	lacksState  bool            // the log is corrupt, and nothing has replaced it yet
	recoveredAt core.Offset     // of the last recordRecovered, or 0
}

func (m *member) recovers() bool { return m.request != 0 }

// RecoversMetadata reports whether this startup only fetches the metadata.
func (m *Machine) RecoversMetadata() bool { return m.admin.member != nil && m.admin.member.recovers() }

// RecoveredMetadata reports whether the node has not registered since it fetched the metadata. Its
// history was lost, so nobody can tell whether its partitions are an old copy.
func (m *Machine) RecoveredMetadata() bool {
	member := m.admin.member
	if member == nil {
		return false
	}
	first := member.history.Tokens[0]
	return first.Value == recoveredToken && member.registeredToken().Start < first.Start
}

// beginRecovery discards what was read of the corrupt log.
func (a *admin) beginRecovery() {
	random := a.machine.Ports.TopicIDs()
	a.member = &member{admin: a, recovery: recovery{lacksState: true,
		request: consensus.Token(max(1, binary.BigEndian.Uint64(random[:])))}}
	a.metadata, a.serving = cluster.NewMetadata(a.member.options()), true
	a.member.show()
	a.machine.Ports.Log.Warn("the metadata log is corrupt; fetching the metadata from the other nodes")
}

// recoverStep asks for the metadata. Once it is stored, the log is trimmed to it, so that the corrupt
// part is deleted.
func (m *member) recoverStep() {
	a, machine := m.admin, m.admin.machine
	switch {
	case m.lacksState && machine.Now >= m.askAt:
		m.askAt = machine.Now + int64(registerEvery)
		machine.Tell(&mail.Message{Kind: mail.MessageConsensus, From: machine.Address(),
			Body: consensus.RecoveryRequest(m.request)})
	case m.lacksState || a.replica.CommittedOffset(core.DurabilitySync) <= m.recoveredAt:
	case a.replica.LogStartOffset() < m.recoveredAt:
		_, _ = a.replica.MoveLogStart(m.recoveredAt) // the next tick retries
	default:
		machine.Ports.Log.Info("recovered the metadata from the other nodes")
		machine.fatal = ErrMetadataRecovered
	}
}

// receiveState stores the controller's response to recoverStep, and ignores all other messages.
func (m *member) receiveState(r *mail.Message) {
	if r.Kind != mail.MessageConsensus || !m.lacksState {
		return
	}
	kept, ok := consensus.ParseRecovery(r.Body, m.request)
	if !ok || len(kept.Snapshot.State) < clusterIDBytes {
		return
	}
	machine, state := m.admin.machine, cluster.NewMetadata(m.options())
	if err := state.Restore(kept.Snapshot.State[clusterIDBytes:]); err != nil {
		machine.fatal = fmt.Errorf("cannot read the metadata of node %d: %w", r.From.Node, err)
		return
	}
	if !machine.registeredIn(state) {
		return // wrong cluster, or this directory was replaced: a rejection follows
	}
	start := state.Node(machine.Options.Rules.Node).Start + recoveredStartGap
	token := core.StartToken{Start: start, Value: recoveredToken}
	m.kept, m.start, m.stored, m.lacksState = kept, start, token, false
	m.history = &core.History{Since: start, Tokens: []core.StartToken{token}}
	next, err := m.admin.append(m.appendState([]byte{memberRecordVersion, recordRecovered}), true)
	m.recoveredAt, m.lacksState = max(0, next-1), err != nil
}
