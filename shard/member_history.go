package shard

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Each startup draws a random token, stores it in the metadata log and then registers it with the
// cluster. A running node renews its token whenever it has written to a log, and tells its peers
// once the renewal is durable. They then recognize a snapshot from before those writes. Now and then
// the node also registers the renewed token, for peers that restart. See core.History.

const (
	// renewEveryDefault is the time between two registrations of a renewed token.
	renewEveryDefault = 30 * time.Second

	// renewAfterWrites is the shortest time between two renewals.
	renewAfterWrites = 100 * time.Millisecond

	// announceEvery is how often the token is repeated, for peers that have missed it.
	announceEvery = time.Second
)

// tokens is the member's record of its data directory's history.
type tokens struct {
	history *core.History   // nil until the first token is drawn; replaced, never modified
	stored  core.StartToken // the newest token that was queued for the log
	durable *core.History   // the newest one that this process has on disk
	wrote   bool            // a log has advanced since the last renewal

	// Monotonic times.
	renewedAt, announceAt int64
	registerTokenAt       int64
	lastRegistered        core.StartToken // for which registerTokenAt was set
}

// History returns the data directory's history as of this startup.
func (m *Machine) History() *core.History { return m.admin.member.history }

// registeredToken returns the token that this node's metadata holds for this data directory.
func (m *member) registeredToken() core.StartToken {
	options := &m.admin.machine.Options
	if n := m.admin.metadata.Node(options.Rules.Node); n != nil && n.Incarnation == options.Incarnation {
		return n.Token
	}
	return core.StartToken{}
}

// checkHistory returns an error if the cluster has registered a token that this directory lacks.
func (m *member) checkHistory() error {
	if m.history.Includes(m.registeredToken()) {
		return nil
	}
	return errors.New(core.OldCopyText(m.admin.machine.Options.Rules.Node))
}

// drawToken adds this startup to the history. Below core.LevelSafeguards it stays in memory.
func (m *member) drawToken() {
	random := m.admin.machine.Ports.TopicIDs()
	token := core.StartToken{Start: m.start, Value: max(1, binary.BigEndian.Uint64(random[:]))}
	m.history = m.history.With(token, m.registeredToken())
	if m.admin.metadata.FeatureLevel() >= core.LevelSafeguards {
		m.storeHistory()
	}
}

// restoreHistory reads a stored history during recovery, and returns the bytes after it.
func (m *member) restoreHistory(b []byte) (rest []byte, ok bool) {
	m.history, rest = core.ParseHistory(b)
	m.stored = m.history.Newest()
	return rest, m.history != nil
}

func (m *member) storeHistory() {
	m.stored = m.history.Newest()
	m.records.Push(&memberRecord{history: m.history,
		value: m.history.Append([]byte{memberRecordVersion, recordHistory})})
}

// renewToken stores the first token once the feature level allows it, and renews the token when it
// is due.
func (m *member) renewToken() {
	machine, token := m.admin.machine, m.history.Newest()
	// The published view lags behind the metadata until the level is durable here.
	if view := machine.Ports.View(); view == nil || view.Level() < core.LevelSafeguards {
		return
	}
	registered := m.registeredToken()
	if registered != m.lastRegistered || m.registerTokenAt == 0 {
		m.lastRegistered, m.registerTokenAt = registered, machine.Now+int64(m.renewEvery())
	}
	due := m.wrote && machine.Now >= m.renewedAt+int64(renewAfterWrites) ||
		registered == token && machine.Now >= m.registerTokenAt
	switch {
	case m.stored != token:
		m.storeHistory()
	case due && registered.Value == token.Value && m.durable == m.history && !machine.Store.Full():
		renewed := token
		renewed.Renewals++
		m.history, m.wrote, m.renewedAt = m.history.With(renewed, token), false, machine.Now
		m.storeHistory()
	case machine.Now >= m.announceAt:
		m.announceToken()
	}
}

// announceToken tells the other nodes the newest durable token, once this startup is registered.
func (m *member) announceToken() {
	machine, token := m.admin.machine, m.durable.Newest()
	if token.Value != 0 && token.Value == m.registeredToken().Value {
		m.announceAt = machine.Now + int64(announceEvery)
		machine.Tell(&mail.Message{Kind: mail.MessageToken, From: machine.Address(),
			Body: token.Append(nil)})
	}
}

// reportWrites asks for a renewal of the token after a write, at most once in renewAfterWrites.
func (s *replicas) reportWrites() {
	if m := s.machine; s.wrote && m.Now >= s.reportWriteAt {
		s.wrote, s.reportWriteAt = false, m.Now+int64(renewAfterWrites)
		m.Tell(&mail.Message{Kind: mail.MessageWrote, From: m.Address(),
			To: m.LocalAddress(core.MetadataPartition)})
	}
}

func (m *member) renewEvery() time.Duration {
	if every := m.admin.machine.Options.Cluster.RenewEvery; every != 0 {
		return every
	}
	return renewEveryDefault
}

// tokenPending reports whether the newest durable token is due to be registered.
func (m *member) tokenPending() bool {
	token, registered := m.durable.Newest(), m.registeredToken()
	due := token.Value != registered.Value ||
		registered == m.lastRegistered && m.admin.machine.Now >= m.registerTokenAt
	return token.Value != 0 && token != registered && due &&
		m.admin.metadata.FeatureLevel() >= core.LevelSafeguards
}
