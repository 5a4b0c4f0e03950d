package metadata

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file handles the Raft node's ticks, messages and turns.

// boot starts the Raft node, once the store accepts records.
func (rn *raftNode) boot() error {
	rn.service.level.init(&rn.shard.Ports, rn.service.state.FeatureLevel())
	rn.shard.Ports.Log.Info("this node is looking for its cluster",
		"metadata_epoch", rn.service.state.Epoch())
	rn.shard.ReadClock() // recovery may have taken a while
	rn.bootedAt = rn.shard.Now
	rn.Expire()
	return nil
}

// Expire runs one tick.
func (rn *raftNode) Expire() {
	if rn.shard.Stopping {
		return
	}
	rn.shard.Wheel.Arm(&rn.timer, rn, rn.shard.Now+int64(tickInterval))
	rn.peers.Advance(rn.shard.Now)
	if rn.mustForce() {
		rn.force()
	}
	if rn.group != nil {
		if !rn.distrusted() {
			rn.group.Trust()
		}
		rn.group.Tick()
		if rn.logLag() >= peerTimeout {
			rn.group.DiskHangs() // this node's leaders are about to hand over, which needs a working controller
		}
		rn.stepDue = true
	}
	if rn.recovering() {
		rn.advanceRecovery()
	} else {
		rn.renewToken()
		rn.register()
		rn.checkStale()
		rn.checkBehind()
		rn.publishUnreachable()
		rn.publishSilent()
		rn.checkStop()
		rn.checkHealth()
		rn.service.reserveAhead()
	}
	rn.reportWaiting()
	if !rn.service.ready && rn.shard.Now >= rn.waitLogAt {
		if rn.waitLogAt > 0 {
			rn.shard.Ports.Log.Warn("the start waits for other nodes of the cluster",
				"reason", rn.waitReason())
		}
		rn.waitLogAt = rn.shard.Now + int64(waitLogInterval)
	}
}

// waitReason returns the reason why this node is not ready.
func (rn *raftNode) waitReason() string {
	switch {
	case rn.recovering():
		return "this node's metadata is corrupt; the node can fetch a copy once the other nodes have elected a controller"
	case rn.group == nil && rn.shard.Options.Cluster.BootstrapIfEmpty == core.BootstrapNever:
		return "this node has not joined a cluster yet, and cluster.bootstrap-if-empty is false: start the other nodes, or remove that setting if the cluster is new"
	case rn.group == nil && rn.aloneAndEmpty:
		return "this node has an empty data directory, and cluster.seeds lists no other node. If it has lost its disk, start the other nodes and run pulsectl cluster replace. To create a cluster, list all of its nodes in cluster.seeds, or start this node once with --set cluster.bootstrap-if-empty=true"
	case rn.group == nil:
		return "this node has not joined a cluster yet, and some of cluster.seeds are unreachable"
	case rn.group.Status().Leader == 0 && rn.distrusted():
		return fmt.Sprintf("this node's data directory is a copy, so it waits up to 5 minutes for all of the metadata voters %v; it is connected to %v. If addresses have changed, list the new ones in cluster.seeds",
			rn.group.Members().Voters, rn.peers.Up())
	case rn.group.Status().Leader == 0 && rn.service.Migrating():
		return rn.migrationWaitReason()
	case rn.group.Status().Leader == 0:
		return fmt.Sprintf("a majority of the metadata voters %v must be up; this node is connected to %v. If addresses have changed, list the new ones in cluster.seeds",
			rn.group.Members().Voters, rn.peers.Up())
	case !rn.registered():
		return "the cluster has not registered this node yet"
	case rn.awaitsAdoption():
		return "this node's data directory is a copy, and the controller has not accepted it yet"
	case rn.bootstrapping && !rn.hasVoters():
		return "the new cluster does not have all its metadata voters yet: start every node in cluster.seeds"
	}
	return "this node is still opening its partitions"
}

// register announces this startup to the cluster, and retries until it is registered.
func (rn *raftNode) register() {
	if err := rn.checkHistory(); err != nil {
		rn.service.host.Fail(err)
		return
	}
	if !rn.startDurable || rn.group == nil || rn.registered() && !rn.tokenPending() ||
		rn.shard.Now < rn.registerAt {
		return
	}
	rn.registerAt = rn.shard.Now + int64(registerInterval)
	options := &rn.shard.Options
	if err := rn.service.state.Retired(options.Rules.Node, options.DirectoryID); err != nil {
		rn.retire(err.Text)
		return
	}
	command := &cluster.NodeStart{Node: options.Rules.Node, DirectoryID: options.DirectoryID,
		Start: rn.startCount, Level: core.LevelNewest, ReplicasMax: core.PartitionsPerNodeMax,
		Listeners: options.Cluster.Listeners, Shards: uint16(options.Shards),
		Rack: options.Cluster.Rack, History: rn.historyToRegister()}
	if rn.group.Status().Leader != 0 {
		_ = rn.propose(&change{service: rn.service, command: command, responded: true})
		return
	}
	// A node knows no leader if it is not in the Raft group yet or its address has changed. It then
	// sends the registration to another node, because any node can forward it.
	rn.shard.SendMessage(&mail.Message{Kind: mail.MessageNodeStart, From: rn.shard.Address(),
		Body: cluster.AppendCommand(nil, command)})
}

// receive handles messages from other nodes and events on their connections.
func (rn *raftNode) receive(r mail.Message) {
	if rn.shard.Stopping {
		return
	}
	if rn.recovering() && r.Kind != mail.MessageRejected && r.Kind != mail.MessageExpelled && r.Kind != mail.MessageRetired {
		rn.receiveState(&r)
		return
	}
	switch r.Kind {
	case mail.MessageConsensus:
		if rn.group == nil {
			return
		}
		rn.followVerdict()
		err := rn.group.Step(r.From.Node, r.Body)
		if errors.Is(err, consensus.ErrTailLost) {
			rn.service.host.Fail(err)
		} else if err != nil {
			rn.logInvalid(&r, err)
		}
	case mail.MessageNodeStart:
		command, err := cluster.ParseCommand(r.Body)
		if start, ok := command.(*cluster.NodeStart); err == nil && ok && rn.group != nil &&
			start.Node == r.From.Node &&
			rn.service.state.Retired(start.Node, start.DirectoryID) == nil {
			if n := rn.service.state.Node(start.Node); n == nil || n.Start < start.Start {
				_, _ = rn.group.Propose(r.Body) // the sender retries until it is registered
			}
		}
	case mail.MessageBootstrap:
		if rn.group == nil && rn.persisted.HardState == (consensus.HardState{}) {
			rn.bootstrapEmpty(parseNodeIDs(r.Body))
		}
	case mail.MessageJoin:
		if rn.group == nil {
			rn.expectVoters()
			rn.startGroup(rn.persisted)
		}
	case mail.MessageAwaitMetadata:
		if len(rn.epochWaiters) < epochWaitersMax { // otherwise the sender retries
			rn.epochWaiters = append(rn.epochWaiters, epochWaiter{r, rn.shard.Now})
		}
	case mail.MessageWrote:
		rn.wrote = true
		rn.renewToken()
	case mail.MessageAlive:
		rn.handleHeartbeat(&r)
	case mail.MessageNodeExited:
		rn.handleNodeExit(r.From.Node)
	case mail.MessageReplicaReport:
		if health.IsReport(r.Body) {
			rn.receiveHealth(&r)
		} else if !rn.handleAdoptionReport(&r) {
			rn.handleReport(&r)
		}
	case mail.MessageRetired:
		rn.retire(string(r.Body))
	case mail.MessageExpelled:
		rn.service.host.Fail(fmt.Errorf("the cluster refused this node: %s", r.Body))
	case mail.MessageRejected:
		if !rn.registered() {
			rn.service.host.Fail(fmt.Errorf("the cluster refused to admit this node: %s", r.Body))
		}
	}
}

// ErrLeft ends a running node that an operator has decommissioned or replaced.
var ErrLeft = errors.New("this node has left the cluster")

// retire stops a node that is no longer a member. That is expected, unless the node is still starting.
func (rn *raftNode) retire(reason string) {
	if rn.service.started {
		rn.service.host.Fail(fmt.Errorf("%w: %s", ErrLeft, reason))
	} else {
		rn.service.host.Fail(fmt.Errorf("the cluster refused this node: %s", reason))
	}
}

func (rn *raftNode) logInvalid(r *mail.Message, err error) {
	rn.shard.Ports.Log.Warn("received an invalid message from another node",
		"node", int(r.From.Node), "error", err)
}

// run does the Raft node's work for one turn.
func (rn *raftNode) run() {
	s := rn.service
	if rn.shard.Stopping {
		return
	}
	rn.peers.Advance(rn.shard.Now)
	rn.flushLog()
	if rn.group != nil {
		rn.followVerdict()
		rn.retryPending()
		for i := 0; i < len(rn.results); i++ { // handleResult may propose again
			rn.handleResult(rn.results[i])
		}
		rn.results = rn.results[:0]
		if s.Migrating() {
			rn.proposeRaise()
		} else {
			rn.runController()
			rn.askForAdoption()
		}
		rn.group.Flush()
		rn.recordApplied()
	}
	rn.flushLog()
	if !s.ready && rn.mayServe() && s.current == nil && s.queued.Len() == 0 {
		s.publish(s.state)
	}
	if view := rn.shard.Ports.View(); len(rn.epochWaiters) > 0 && view != nil {
		rn.epochWaiters = slices.DeleteFunc(rn.epochWaiters, func(r epochWaiter) bool {
			seen := view.Epoch() >= r.Epoch
			if seen {
				rn.shard.RespondToRPC(r.From, r.RequestID, mail.Message{})
			}
			return seen
		})
	}
}

// stop fails the requests that wait for the group.
func (rn *raftNode) stop() {
	rn.rejectReads(port.ErrShuttingDown)
	for c := range rn.pending() {
		rn.failUnknown(c)
	}
	rn.proposed, rn.retries = nil, nil
}
