package shard

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Each startup draws a random token, stores it in the metadata log and then registers it with the
// cluster. A running node renews its token in the same order. See core.History.

// renewEveryDefault is the time between two renewals. A snapshot of a running node that is older
// than this is recognized as an old copy.
const renewEveryDefault = 30 * time.Second

// tokens is the member's record of its data directory's history.
type tokens struct {
	history *core.History   // nil until the first token is drawn; replaced, never modified
	stored  core.StartToken // the newest token that was queued for the log
	durable core.StartToken // the newest token that is on disk
	renewAt int64           // monotonic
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
	m.records.Push(&memberRecord{token: m.stored,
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
	switch {
	case m.stored != token:
		m.storeHistory()
	case m.registeredToken() != token || m.renewAt == 0:
		m.renewAt = machine.Now + int64(m.renewEvery())
	case machine.Now >= m.renewAt && !machine.Store.Full():
		renewed := token
		renewed.Renewals++
		m.history = m.history.With(renewed, token)
		m.storeHistory()
	}
}

func (m *member) renewEvery() time.Duration {
	if every := m.admin.machine.Options.Cluster.RenewEvery; every != 0 {
		return every
	}
	return renewEveryDefault
}

// tokenPending reports whether the newest token is durable and still has to be registered.
func (m *member) tokenPending() bool {
	return m.durable == m.history.Newest() && m.durable != m.registeredToken() &&
		m.admin.metadata.FeatureLevel() >= core.LevelSafeguards
}
