package metadata

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Start tokens let the cluster detect a data directory that was restored from an old copy. Each
// startup generates a random token, stores it in the metadata log and then registers it with the
// cluster.
//
// A running node renews its token whenever it has written to a log, and sends the new token to its
// peers once it is durable. If the node later starts from a disk snapshot taken before those
// writes, the peers see that its token is out of date. The node also registers the renewed token
// periodically, so that peers still know it after they restart. See core.History.

const (
	// renewIntervalDefault is the time between two registrations of a renewed token.
	renewIntervalDefault = 30 * time.Second

	// RenewAfterWrites is the shortest time between two renewals.
	RenewAfterWrites = 100 * time.Millisecond

	// announceInterval is how often the token is repeated, for peers that have missed it.
	announceInterval = time.Second
)

// tokens is the Raft node's record of its data directory's history.
type tokens struct {
	history        *core.History   // nil until the first token is generated; replaced, never modified
	queuedToken    core.StartToken // the newest token that was queued for the log
	durableHistory *core.History   // the newest one that this process has on disk
	wrote          bool            // a log has advanced since the last renewal

	// Monotonic times.
	renewedAt, announceAt int64
	registerTokenAt       int64
	lastRegistered        core.StartToken // for which registerTokenAt was set
}

// registeredToken returns the token that this node's metadata holds for this data directory.
func (rn *raftNode) registeredToken() core.StartToken {
	options := &rn.shard.Options
	n := rn.service.state.Node(options.Rules.Node)
	if n != nil && n.DirectoryID == options.DirectoryID {
		return n.Token
	}
	return core.StartToken{}
}

// checkHistory returns an error if the cluster has registered a token that this directory lacks.
func (rn *raftNode) checkHistory() error {
	if rn.history.Includes(rn.registeredToken()) {
		return nil
	}
	return errors.New(core.OldCopyText(rn.shard.Options.Rules.Node))
}

// distrusted reports whether the metadata log may be an old copy that the tokens have missed. A node that has
// applied its own registration has caught up.
func (rn *raftNode) distrusted() bool {
	until := rn.shard.Options.Cluster.DistrustUntil
	return until != 0 && rn.shard.Now < until && !rn.registered()
}

// generateToken adds this startup to the history. It stays in memory if the metadata is below
// core.LevelSafeguards, as it can be in a migration and before this node has joined a cluster.
func (rn *raftNode) generateToken() {
	random := rn.shard.Ports.TopicIDs()
	token := core.StartToken{Start: rn.startCount, Value: max(1, binary.BigEndian.Uint64(random[:]))}
	rn.history = rn.history.With(token, rn.registeredToken())
	if rn.service.state.FeatureLevel() >= core.LevelSafeguards {
		rn.storeHistory()
	}
}

// restoreHistory reads a stored history during recovery, and returns the bytes after it.
func (rn *raftNode) restoreHistory(b []byte) (rest []byte, ok bool) {
	rn.history, rest = core.ParseHistory(b)
	rn.queuedToken = rn.history.Newest()
	return rest, rn.history != nil
}

func (rn *raftNode) storeHistory() {
	rn.queuedToken = rn.history.Newest()
	rn.unwritten.Push(&raftRecord{history: rn.history,
		value: rn.history.Append([]byte{raftRecordVersion, recordHistory})})
}

// renewToken stores the first token if generateToken could not, and renews the token when it is due.
func (rn *raftNode) renewToken() {
	token := rn.history.Newest()
	if rn.shard.Ports.View() == nil {
		return
	}
	registered := rn.registeredToken()
	if registered != rn.lastRegistered || rn.registerTokenAt == 0 {
		interval := cmp.Or(rn.shard.Options.Cluster.RenewInterval, renewIntervalDefault)
		rn.lastRegistered, rn.registerTokenAt = registered, rn.shard.Now+int64(interval)
	}
	due := rn.wrote && rn.shard.Now >= rn.renewedAt+int64(RenewAfterWrites) ||
		registered == token && rn.shard.Now >= rn.registerTokenAt
	switch {
	case rn.queuedToken != token:
		rn.storeHistory()
	case due && registered.Value == token.Value && rn.durableHistory == rn.history &&
		!rn.service.store.Full():
		renewed := token
		renewed.Renewals++
		rn.history, rn.wrote, rn.renewedAt = rn.history.With(renewed, token), false, rn.shard.Now
		rn.storeHistory()
	case rn.shard.Now >= rn.announceAt:
		rn.announceToken()
	}
}

// announceToken tells the other nodes the newest durable token, once this startup is registered.
func (rn *raftNode) announceToken() {
	token := rn.durableHistory.Newest()
	if token.Value != 0 && token.Value == rn.registeredToken().Value {
		rn.announceAt = rn.shard.Now + int64(announceInterval)
		rn.shard.SendMessage(&mail.Message{Kind: mail.MessageToken, From: rn.shard.Address(),
			Body: token.Append(nil)})
	}
}

// tokenPending reports whether the newest durable token is due to be registered. A migration registers none
// while the metadata is below core.LevelSafeguards.
func (rn *raftNode) tokenPending() bool {
	token, registered := rn.durableHistory.Newest(), rn.registeredToken()
	due := token.Value != registered.Value ||
		registered == rn.lastRegistered && rn.shard.Now >= rn.registerTokenAt
	return token.Value != 0 && token != registered && due && !rn.staysRecovered() &&
		rn.service.state.FeatureLevel() >= core.LevelSafeguards
}

// staysRecovered reports whether this startup must not register a new token, which would end the recovered state.
// A migration opens no partition, so it is the next startup that marks the replicas as suspect.
func (rn *raftNode) staysRecovered() bool { return rn.service.Migrating() && rn.recovered() }

// historyToRegister returns the history for this node's cluster.NodeStart, or nil.
func (rn *raftNode) historyToRegister() *core.History {
	switch {
	case rn.staysRecovered():
		return &core.History{Since: rn.history.Since, Tokens: []core.StartToken{rn.registeredToken()}}
	case rn.tokenPending():
		return rn.durableHistory
	}
	return nil
}
