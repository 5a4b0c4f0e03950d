package metadata

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// The controller runs on the metadata group's leader. Every member tracks which nodes are alive, so
// that a new controller can assign partition leaders immediately.

// membershipInterval is the interval between checks of the group's membership. It is short,
// because a new cluster depends on the node that bootstrapped it until the others become voters.
const membershipInterval = tickInterval

// control is the Raft node's state for choosing partition leaders.
type control struct {
	controller        *controller.Controller // while this node leads
	term              core.Term              // in which the controller was created
	stepDue           bool
	inFlight          map[consensus.Token]bool // the commands of its last step
	membershipCheckAt int64

	peers     controller.Peers
	startedAt map[core.NodeID]int64 // when each running node's last startup was applied
	downtimes downtimes
	verdict   *mail.Verdict // the last one that was acted on

	loggedDown []core.NodeID   // nodes that the log has reported as down
	silent     []mail.LostNode // as last published
}

// handleHeartbeat records that a node is alive.
func (rn *raftNode) handleHeartbeat(r *mail.Message) {
	node, now, hears := r.From.Node, rn.shard.Now, parseNodeIDs(r.Body)
	rn.peers.Advance(now)
	rn.peers.Heartbeat(rn.shard.Options.Rules.Node, node, hears)
	rn.downtimes.heartbeat(node, hears, now, rn.group != nil && rn.group.Status().Leader != 0)
}

func parseNodeIDs(b []byte) []core.NodeID {
	ids := make([]core.NodeID, 0, len(b)/4)
	for ; len(b) >= 4; b = b[4:] {
		ids = append(ids, core.NodeID(binary.BigEndian.Uint32(b)))
	}
	return ids
}

// handleNodeExit marks a node as down immediately, without waiting for a timeout.
func (rn *raftNode) handleNodeExit(node core.NodeID) {
	rn.peers.NodeExited(node)
	delete(rn.startedAt, node)
	rn.stepDue = true
	rn.shard.Ports.SetExited(node, rn.shard.Now)
	if rn.group != nil {
		rn.group.LeaderDied(node)
	}
}

// publishUnreachable tells client sessions which nodes are down, so that clients are not sent to
// them. A node is listed only after it has been silent for longer than the controller waits before
// it moves the node's partitions.
func (rn *raftNode) publishUnreachable() {
	view := rn.shard.Ports.Members.Load()
	if view == nil {
		return
	}
	var unreachable []core.NodeID
	for _, b := range view.Brokers() {
		if b.ID != rn.shard.Options.Rules.Node && !rn.peers.HeardWithin(b.ID, 2*peerTimeout) &&
			!rn.servesBeyondCutLink(b.ID) {
			unreachable = append(unreachable, b.ID)
		}
	}
	// A node that is cut off cannot tell which nodes are down. If it omitted the others, its
	// clients would forget them.
	if rn.stale != "" || 2*len(unreachable) > len(view.Brokers()) {
		unreachable = nil
	}
	rn.shard.Ports.Members.SetUnreachable(unreachable)
	rn.logLiveness(unreachable)
}

// servesBeyondCutLink reports whether only this node's link to another is cut. The controller still hears that node,
// so it keeps its leaderships, and RPCs reach it through a third node.
func (rn *raftNode) servesBeyondCutLink(node core.NodeID) bool {
	members := rn.shard.Ports.Members
	if !slices.Contains(members.Failures.CutLinks(), node) || rn.group == nil {
		return false
	}
	return rn.peers.Hears(rn.group.Status().Leader, node)
}

// logLiveness logs when a previously reachable node goes down, and when it comes back.
func (rn *raftNode) logLiveness(unreachable []core.NodeID) {
	for _, node := range unreachable {
		if (rn.peers.Heard(node) || rn.peers.Exited(node)) && !slices.Contains(rn.loggedDown, node) {
			rn.loggedDown = append(rn.loggedDown, node)
			rn.shard.Ports.Log.Info("another node is down", "peer", node)
		}
	}
	rn.loggedDown = slices.DeleteFunc(rn.loggedDown, func(node core.NodeID) bool {
		back := !rn.peers.Down(node)
		if back {
			rn.shard.Ports.Log.Info("another node is up again", "peer", node)
		}
		return back
	})
}

// handleReport passes a shard's report to the controller.
func (rn *raftNode) handleReport(r *mail.Message) {
	if usage := controller.ParseUsage(r.Body); usage != nil { // every node keeps these
		rn.shard.Options.Rules.Usage.Record(rn.service.state, r.From.Node, r.From.Shard, usage)
		return
	}
	if rn.controller != nil {
		reports, err := controller.ParseReports(r.Body)
		if err != nil {
			rn.logInvalid(r, err)
		}
		if len(reports) > 0 && reports[0].Kind == controller.ReportReachesBucket {
			rn.service.remote.receiveOffer(r.From.Node)
			return
		}
		rn.controller.HandleReports(r.From.Node, reports, rn.shard.Now)
		rn.stepDue = true
		return
	}
	if rn.group != nil && r.From.Node == rn.shard.Options.Rules.Node {
		rn.forwardReport(r.Body)
	}
}

// forwardReport sends a report to the controller, if that is another node.
func (rn *raftNode) forwardReport(body []byte) {
	if leader := rn.group.Status().Leader; leader != 0 && leader != rn.shard.Options.Rules.Node {
		rn.shard.SendMessage(&mail.Message{Kind: mail.MessageReplicaReport, From: rn.shard.Address(),
			To: rn.shard.AddressAt(leader, core.MetadataPartition), Body: body})
	}
}

// runController runs a controller step when one is due.
func (rn *raftNode) runController() {
	own, now, status := rn.shard.Options.Rules.Node, rn.shard.Now, rn.group.Status()
	if status.Leader != own || !status.Ready {
		rn.controller = nil
		return
	}
	if rn.controller == nil || rn.term != status.Term {
		rn.startController(status.Term)
	}
	if !rn.stepDue || len(rn.inFlight) > 0 {
		return
	}
	rn.stepDue = false
	rn.controller.Failed = rn.verdict.Failed
	rn.controller.Demoted = slices.Clone(rn.demoted())
	rn.controller.CommandsPending = rn.group.HasUnapplied()
	rn.execute(rn.controller.Step(now, rn.service.state))
	if now >= rn.membershipCheckAt {
		rn.membershipCheckAt = now + int64(membershipInterval)
		members := rn.group.Members()
		vote, learn := rn.controller.Members(now, rn.service.state, members.Voters, members.Learners)
		if len(vote) > 0 {
			_ = rn.group.ChangeMembers(vote, learn) // a failure is retried later
		}
	}
}

func (rn *raftNode) startController(term core.Term) {
	rn.controller = controller.New(rn.shard.Options.Rules.Node, &rn.peers, rn.shard.Now)
	rn.controller.RebuildAfter = rn.shard.Options.Cluster.RebuildAfter
	rn.controller.Usage, rn.controller.Workers = rn.shard.Options.Rules.Usage, rn.shard.Ports.Workers
	rn.term, rn.stepDue, rn.inFlight = term, true, make(map[consensus.Token]bool)
	rn.controller.Downtime = make(map[core.NodeID]time.Duration)
	for _, n := range rn.service.state.Nodes() {
		rn.controller.Downtime[n.ID] = max(rn.downtimes.of(n.ID), n.Downtime)
	}
}

// execute proposes a step's commands and sends its orders. Lost ones are reissued by a later step.
func (rn *raftNode) execute(commands controller.Actions) {
	for _, command := range commands.Commands {
		token, err := rn.group.Propose(cluster.AppendCommand(nil, command))
		if err != nil {
			break
		}
		rn.inFlight[token] = true
		if c, ok := command.(*cluster.PartitionsAssignLeaders); ok {
			rn.shard.Ports.Log.Info("partition leaders were assigned", "partitions", len(c.Items),
				"down", commands.Down, "resigned", commands.Resigned, "overdue", commands.Overdue)
		}
	}
	for _, node := range commands.Lost {
		rn.shard.Ports.Log.Warn("a node has been down for longer than cluster.rebuild-after; its replicas will be rebuilt on other nodes where possible",
			"node", int(node))
	}
	var messages []mail.Message // one for each shard
	add := func(node core.NodeID, n controller.Report) {
		to := rn.shard.AddressAt(node, n.Partition)
		i := slices.IndexFunc(messages, func(other mail.Message) bool { return other.To == to })
		if i < 0 {
			i = len(messages)
			messages = append(messages,
				mail.Message{Kind: mail.MessageReplicaCommand, From: rn.shard.Address(), To: to})
		}
		messages[i].Body = n.Append(messages[i].Body)
	}
	for _, q := range commands.PositionRequests {
		for _, id := range q.Partitions {
			add(q.Node, controller.Report{Kind: controller.ReportPositionRequest, Partition: id})
		}
	}
	for _, y := range commands.Transfers {
		a, _ := rn.service.state.LeaderAssignment(y.Partition)
		add(a.Leader, controller.Report{Kind: controller.ReportTransfer, Partition: y.Partition,
			Epoch: y.Epoch.Epoch, Node: y.To, Forced: rn.isDemoted(a.Leader)})
	}
	for _, next := range commands.Successors {
		add(next.Leader, controller.Report{Kind: controller.ReportProposed, Partition: next.Partition, Epoch: next.Epoch})
	}
	for i := range messages {
		rn.shard.SendMessage(&messages[i])
	}
}

// transferLeadership asks a partition's leader, once, to hand over to another voter. The leader does
// so if that voter is in sync, and the metadata shows the result.
func (rn *raftNode) transferLeadership(id core.PartitionID, to core.NodeID) {
	if a, ok := rn.service.state.LeaderAssignment(id); ok {
		rn.execute(controller.Actions{Transfers: []controller.Transfer{
			{Epoch: controller.Epoch{Partition: id, Epoch: a.Epoch}, To: to}}})
	}
}

// handOver chooses the live voter with the next ID, so that repeated handovers reach all of them.
// It skips slow nodes.
func (rn *raftNode) handOver() bool {
	voters := slices.Sorted(slices.Values(rn.group.Members().Voters))
	at := slices.Index(voters, rn.group.Status().Leader)
	for i := 1; i < len(voters); i++ {
		if rn.handOverTo(voters[(at+i)%len(voters)]) {
			return true
		}
	}
	return false
}

func (rn *raftNode) handOverTo(node core.NodeID) bool {
	if rn.peers.Down(node) || !rn.mayControl(node) {
		return false
	}
	rn.group.TransferLeadership(node)
	return true
}

// mayControl reports whether a node is a voter that is not slow and has not failed.
func (rn *raftNode) mayControl(node core.NodeID) bool {
	return slices.Contains(rn.group.Members().Voters, node) && !rn.avoidsControl(node)
}

func (rn *raftNode) offerToUpload() {
	if rn.group != nil && rn.mayControl(rn.shard.Options.Rules.Node) {
		rn.forwardReport(controller.Report{Kind: controller.ReportReachesBucket}.Append(nil))
	}
}
