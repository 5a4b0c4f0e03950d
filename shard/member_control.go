package shard

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/cluster/consensus"
	"github.com/pulsemq/pulsemq/cluster/controller"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// The controller runs on the metadata group's leader. Every member tracks which nodes are alive, so
// that a new controller can appoint partition leaders immediately.

// membersEvery is the interval between checks of the group's membership. It is short, because a new
// cluster depends on the node that bootstrapped it until the others become voters.
const membersEvery = memberTick

// control is a member's state for choosing partition leaders.
type control struct {
	controller *controller.Controller // while this node leads
	term       core.Term              // in which the controller was created
	stepDue    bool
	underWay   map[consensus.Token]bool // in-flight commands from its last step
	membersAt  int64

	heard map[core.NodeID]int64         // when each node was last heard from
	hears map[core.NodeID][]core.NodeID // the peers that each node last reported hearing
	gone  map[core.NodeID]bool          // nodes whose process is known to have exited

	loggedDown []core.NodeID // nodes that the log has reported as down
}

// pinged records that a node is alive.
func (m *member) pinged(r *mail.Message) {
	node, now, hears := r.From.Node, m.admin.machine.Now, parseNodeIDs(r.Body)
	m.heard[node], m.hears[node] = now, hears
	delete(m.gone, node)
	if m.controller != nil {
		m.controller.Heard(controller.Report{Node: node, Heard: hears}, now)
	}
}

func parseNodeIDs(b []byte) []core.NodeID {
	ids := make([]core.NodeID, 0, len(b)/4)
	for ; len(b) >= 4; b = b[4:] {
		ids = append(ids, core.NodeID(binary.BigEndian.Uint32(b)))
	}
	return ids
}

// nodeEnded marks a node as down immediately, without waiting for a timeout.
func (m *member) nodeEnded(node core.NodeID) {
	delete(m.heard, node)
	m.gone[node], m.stepDue = true, true
	if m.group != nil {
		m.group.LeaderDied(node)
	}
	if m.controller != nil {
		m.controller.Ended(node)
	}
}

// living returns the other nodes that were heard from recently, in ascending order.
func (m *member) living() []core.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.heard)), func(node core.NodeID) bool {
		return m.admin.machine.Now-m.heard[node] >= int64(spreadWaitMax)
	})
}

// publishSilent tells sessions which nodes their clients should not be sent to. It waits longer
// than the controller does to take their partitions away.
func (m *member) publishSilent() {
	machine := m.admin.machine
	view := machine.Ports.Members.Load()
	if view == nil {
		return
	}
	var silent []core.NodeID
	for _, b := range view.Brokers() {
		if at, heard := m.heard[b.ID]; b.ID != machine.Options.Rules.Node &&
			(!heard || machine.Now-at >= 2*int64(spreadWaitMax)) {
			silent = append(silent, b.ID)
		}
	}
	// A node that is cut off cannot tell which nodes are down. If it omitted the others, its
	// clients would forget them.
	if m.stale != "" || 2*len(silent) > len(view.Brokers()) {
		silent = nil
	}
	machine.Ports.Members.SetSilent(silent)
	m.logLiveness(silent)
}

// logLiveness logs when a previously reachable node goes down, and when it comes back.
func (m *member) logLiveness(silent []core.NodeID) {
	machine := m.admin.machine
	for _, node := range silent {
		if _, heard := m.heard[node]; (heard || m.gone[node]) && !slices.Contains(m.loggedDown, node) {
			m.loggedDown = append(m.loggedDown, node)
			machine.Ports.Log.Info("another node is down", "peer", node)
		}
	}
	m.loggedDown = slices.DeleteFunc(m.loggedDown, func(node core.NodeID) bool {
		at, heard := m.heard[node]
		back := heard && machine.Now-at < int64(spreadWaitMax)
		if back {
			machine.Ports.Log.Info("another node is up again", "peer", node)
		}
		return back
	})
}

// reported passes a shard's report to the controller.
func (m *member) reported(r *mail.Message) {
	machine := m.admin.machine
	if m.controller != nil {
		m.controller.Take(r.From.Node, machine.parseNotes(r), machine.Now)
		m.stepDue = true
		return
	}
	own := machine.Options.Rules.Node
	if m.group == nil || r.From.Node != own {
		return
	}
	if leader := m.group.Status().Leader; leader != 0 && leader != own {
		machine.Tell(&mail.Message{Kind: r.Kind, From: machine.Address(),
			To: machine.AddressAt(leader, core.MetadataPartition), Body: r.Body})
	}
}

// runController runs a controller step when one is due.
func (m *member) runController() {
	machine := m.admin.machine
	own, now, status := machine.Options.Rules.Node, machine.Now, m.group.Status()
	if status.Leader != own || !status.Ready {
		m.controller = nil
		return
	}
	if m.controller == nil || m.term != status.Term {
		m.beginController(status.Term)
	}
	if !m.stepDue || len(m.underWay) > 0 {
		return
	}
	m.stepDue = false
	m.controller.Heard(controller.Report{Node: own, Heard: m.living()}, now)
	m.carryOut(m.controller.Step(now, m.admin.metadata))
	if now >= m.membersAt {
		m.membersAt = now + int64(membersEvery)
		members := m.group.Members()
		vote, learn := m.controller.Members(now, m.admin.metadata, members.Voters, members.Learners)
		if len(vote) > 0 {
			_ = m.group.ChangeMembers(vote, learn) // a failure is retried later
		}
	}
}

func (m *member) beginController(term core.Term) {
	machine := m.admin.machine
	m.controller = controller.New(machine.Options.Rules.Node, machine.Now)
	m.controller.RebuildAfter = machine.Options.Cluster.RebuildAfter
	m.term, m.stepDue, m.underWay = term, true, make(map[consensus.Token]bool)
	for node, at := range m.heard {
		m.controller.Heard(controller.Report{Node: node, Heard: m.hears[node]}, at)
	}
	for node := range m.gone {
		m.controller.Ended(node)
	}
}

// carryOut proposes a step's commands and sends its orders. Lost ones are reissued by a later step.
func (m *member) carryOut(orders controller.Orders) {
	machine := m.admin.machine
	for _, command := range orders.Commands {
		token, err := m.group.Propose(cluster.AppendCommand(nil, command))
		if err != nil {
			break
		}
		m.underWay[token] = true
		if c, ok := command.(*cluster.PartitionsAppoint); ok {
			machine.Ports.Log.Info("partition leaders were assigned", "partitions", len(c.Items))
		}
	}
	for _, node := range orders.Lost {
		machine.Ports.Log.Warn("a node has been down for longer than cluster.rebuild-after; its replicas will be rebuilt on other nodes where possible",
			"node", int(node))
	}
	var messages []mail.Message // one for each shard
	add := func(node core.NodeID, n controller.Note) {
		to := machine.AddressAt(node, n.Partition)
		i := slices.IndexFunc(messages, func(m mail.Message) bool { return m.To == to })
		if i < 0 {
			i = len(messages)
			messages = append(messages,
				mail.Message{Kind: mail.MessageReplicaOrder, From: machine.Address(), To: to})
		}
		messages[i].Body = n.Append(messages[i].Body)
	}
	for _, q := range orders.Questions {
		for _, id := range q.Partitions {
			add(q.Node, controller.Note{Kind: controller.NoteAsk, Partition: id})
		}
	}
	for _, y := range orders.Yields {
		a, _ := m.admin.metadata.Appointment(y.Partition)
		add(a.Leader, controller.Note{Kind: controller.NoteYield, Partition: y.Partition,
			Epoch: y.Epoch.Epoch, Node: y.To})
	}
	for i := range messages {
		machine.Tell(&messages[i])
	}
}

// transfer asks a partition's leader, once, to hand leadership to another voter. The leader does so
// if that voter is in sync, and the metadata shows the result.
func (m *member) transfer(id core.PartitionID, to core.NodeID) {
	if a, there := m.admin.metadata.Appointment(id); there {
		m.carryOut(controller.Orders{Yields: []controller.Yield{
			{Epoch: controller.Epoch{Partition: id, Epoch: a.Epoch}, To: to}}})
	}
}
