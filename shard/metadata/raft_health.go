package metadata

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/health"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// handOverInterval is the time between a slow controller's attempts to hand over its role. An attempt
// that fails blocks metadata changes for a second.
const handOverInterval = int64(5 * time.Second)

// nodeHealth is the Raft node's state for finding slow nodes.
type nodeHealth struct {
	monitor    *health.Monitor
	handOverAt int64 // monotonic
}

// checkHealth runs on every tick. It exchanges reports with the other nodes, and acts on the verdict.
func (rn *raftNode) checkHealth() {
	if !rn.service.ready {
		return
	}
	own, now, nodes := rn.shard.Options.Rules.Node, rn.shard.Now, rn.service.state.Nodes()
	rn.monitor.IgnoreDistance = !rn.shard.Options.Cluster.DemoteSlowNodes
	before := rn.monitor.Verdict().Cause
	if rn.monitor.Tick(now, len(nodes)) {
		for _, node := range rn.peers.Up() {
			rn.shard.SendMessage(&mail.Message{Kind: mail.MessageReplicaReport, From: rn.shard.Address(),
				To: rn.shard.AddressAt(node, core.MetadataPartition), Body: rn.monitor.Report(node, now)})
		}
		if rn.monitor.NeedsReadProbes() {
			rn.service.store.ProbeRead()
		}
	}
	switch v := rn.monitor.Verdict(); v.Cause {
	case before:
	case health.None:
		rn.shard.Ports.Log.Info("this node is no longer slow")
	default:
		rn.shard.Ports.Log.Warn("this node is much slower than the other nodes", "cause", v.Cause.String(),
			"delay", v.Delay.Round(time.Millisecond).String(), "others", v.PeerDelay.Round(time.Microsecond).String())
	}
	if rn.controller != nil && rn.avoidsControl(own) && now >= rn.handOverAt {
		rn.handOverAt = now + handOverInterval
		rn.handOver()
	}
}

// receiveHealth handles a sample from a shard, or a report from another node.
func (rn *raftNode) receiveHealth(r *mail.Message) {
	if !rn.service.ready {
		return
	}
	if err := rn.monitor.Receive(r.From.Node, r.From.Shard, r.Body, rn.shard.Now); err != nil {
		rn.logInvalid(r, err)
	}
}

// demoted returns the slow nodes that should not lead.
func (rn *raftNode) demoted() []core.NodeID {
	if !rn.shard.Options.Cluster.DemoteSlowNodes {
		return nil
	}
	return rn.monitor.Demoted()
}

func (rn *raftNode) isDemoted(node core.NodeID) bool { return slices.Contains(rn.demoted(), node) }

// avoidsControl reports whether a node is too slow to be the controller, or has failed although Raft reaches it.
func (rn *raftNode) avoidsControl(node core.NodeID) bool {
	return rn.isDemoted(node) || slices.Contains(rn.shard.Ports.Members.Failures.Verdict().Failed, node)
}

func (rn *raftNode) isSlow(node core.NodeID) bool { return rn.monitor.IsSlow(node) }
