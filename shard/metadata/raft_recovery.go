package metadata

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

// ErrRecovered ends a startup that has fetched and stored the metadata.
var ErrRecovered = errors.New("the metadata was recovered from the other nodes; start the node again")

const (
	// recoveredStartGap is added to the node's registered startup count after a recovery. It skips
	// the numbers of earlier startups whose registration may still be in flight.
	recoveredStartGap = core.HistoryTokensMax

	// recoveredToken is the value of the token that takes the place of the lost history.
	recoveredToken = 1
)

// recovery is a node's progress in replacing a corrupt metadata log.
type recovery struct {
	recoveryToken consensus.Token // 0 in an ordinary startup
	requestAt     int64           // monotonic
	stateLost     bool            // the log is corrupt, and nothing has replaced it yet
	recoveredAt   core.Offset     // of the last recordRecovered, or 0
}

func (rn *raftNode) recovering() bool { return rn.recoveryToken != 0 }

// recovered reports whether the node has fetched the metadata from other nodes and has not
// registered since.
func (rn *raftNode) recovered() bool {
	if rn.history == nil {
		return false
	}
	first := rn.history.Tokens[0]
	return first.Value == recoveredToken && rn.registeredToken().Start < first.Start
}

// beginRecovery makes this startup fetch the metadata. The node's state must be empty.
func (rn *raftNode) beginRecovery() {
	random := rn.shard.Ports.TopicIDs()
	rn.recovery = recovery{stateLost: true,
		recoveryToken: consensus.Token(max(1, binary.BigEndian.Uint64(random[:])))}
	rn.service.state = cluster.NewMetadata(rn.options())
	rn.publishMembers()
	rn.shard.Ports.Log.Warn("the metadata log is corrupt; fetching the metadata from the other nodes")
}

// advanceRecovery asks the other nodes for the metadata. Once the response is stored, it trims
// everything before that record from the log, which deletes the corrupt part.
func (rn *raftNode) advanceRecovery() {
	s := rn.service
	switch {
	case rn.stateLost && rn.shard.Now >= rn.requestAt:
		rn.requestAt = rn.shard.Now + int64(registerInterval)
		rn.shard.SendMessage(&mail.Message{Kind: mail.MessageConsensus, From: rn.shard.Address(),
			Body: consensus.RecoveryRequest(rn.recoveryToken)})
	case rn.stateLost || s.replica.CommittedOffset(core.DurabilitySync) <= rn.recoveredAt:
	case s.replica.LogStartOffset() < rn.recoveredAt:
		_, _ = s.replica.MoveLogStart(rn.recoveredAt) // the next tick retries
	default:
		rn.shard.Ports.Log.Info("recovered the metadata from the other nodes")
		rn.service.host.Fail(ErrRecovered)
	}
}

// receiveState stores the controller's response to advanceRecovery, and ignores all other messages.
func (rn *raftNode) receiveState(r *mail.Message) {
	if r.Kind != mail.MessageConsensus || !rn.stateLost {
		return
	}
	kept, ok := consensus.ParseRecovery(r.Body, rn.recoveryToken)
	if !ok || len(kept.Snapshot.State) < clusterIDBytes {
		return
	}
	state := cluster.NewMetadata(rn.options())
	if err := state.Restore(kept.Snapshot.State[clusterIDBytes:]); err != nil {
		rn.service.host.Fail(fmt.Errorf("cannot read the metadata of node %d: %w", r.From.Node, err))
		return
	}
	if !Registered(state, &rn.shard.Options) {
		return // wrong cluster, or this directory was replaced: a rejection follows
	}
	start := state.Node(rn.shard.Options.Rules.Node).Start + recoveredStartGap
	token := core.StartToken{Start: start, Value: recoveredToken}
	rn.persisted, rn.startCount, rn.queuedToken, rn.stateLost = kept, start, token, false
	rn.history = &core.History{Since: start, Tokens: []core.StartToken{token}}
	next, err := rn.service.append(rn.appendState([]byte{raftRecordVersion, recordRecovered}), true)
	rn.recoveredAt, rn.stateLost = max(0, next-1), err != nil
}
