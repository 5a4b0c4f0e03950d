package replica

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// step is one event in a world.
type step struct {
	kind  string
	node  core.NodeID
	other core.NodeID
	epoch core.Term
	n     uint8
	set   uint8 // index into bounds.sets
}

// steps applies each possible event to a copy of w, and calls visit with each resulting state.
func (b *bounds) steps(w *world, visit func(step, *world)) {
	next := new(world)
	// try runs one event on a copy. do returns false if the event is not possible.
	try := func(s step, do func(*world) bool) {
		*next = *w
		if do(next) {
			b.settle(next)
			b.forgetPast(next)
			if *next != *w {
				visit(s, next)
			}
		}
	}
	b.assignLeader(w, try)
	for i := range b.nodes {
		n := &w.nodes[i]
		if n.gone {
			try(step{kind: "rejoin", node: n.Node}, func(w *world) bool { return w.rejoin(i) })
			continue
		}
		for epoch := core.Term(1); epoch <= b.epochs; epoch++ {
			if w.meta[epoch].Leader != 0 {
				b.listen(w, i, epoch, try)
			}
		}
		b.lead(w, i, try)
		b.fail(w, i, try)
		if w.reader != 0 && w.reader != n.Node {
			try(step{kind: "confirm", node: n.Node}, func(w *world) bool { return w.confirm(i) })
		}
	}
	for epoch := core.Term(1); epoch <= w.epoch; epoch++ {
		if m := &w.meta[epoch]; m.reported && !m.Active && epoch == w.epoch {
			try(step{kind: "active", epoch: epoch}, func(w *world) bool {
				w.meta[epoch].Active = true
				w.base = w.meta[epoch].Voters
				return true
			})
		}
	}
}

type tryStep = func(step, func(*world) bool)

// assignLeader tries every leader assignment. The metadata group may switch to any voter set at any
// time.
func (b *bounds) assignLeader(w *world, try tryStep) {
	newest := w.epoch
	if newest >= b.epochs {
		return
	}
	for s, set := range b.sets {
		for _, leader := range set {
			if w.nodes[leader-1].gone || b.leaders != nil && !slices.Contains(b.leaders, leader) {
				continue
			}
			try(step{kind: "appoint", node: leader, epoch: newest + 1, set: uint8(s)},
				func(w *world) bool {
					w.epoch = newest + 1
					w.meta[w.epoch] = worldEpoch{LeaderAssignment: LeaderAssignment{Epoch: w.epoch,
						Leader: leader, Voters: voters(set...), Base: w.base}}
					return true
				})
		}
	}
}

// listen tries every message about an epoch that a node may get from the metadata or the leader.
func (b *bounds) listen(w *world, i int, epoch core.Term, try tryStep) {
	m, id := &w.meta[epoch], w.nodes[i].Node
	if m.Leader == id {
		try(step{kind: "begin", node: id, epoch: epoch}, func(w *world) bool {
			n := &w.nodes[i]
			if !n.AssignLeader(w.meta[epoch].LeaderAssignment, &n.log) {
				return false
			}
			n.responses = [nodesMax]Response{}
			w.meta[epoch].asked = true
			return b.open(w, n)
		})
	} else if m.Voters.Has(id) || m.Base.Has(id) {
		if m.asked {
			try(step{kind: "fence", node: id, epoch: epoch}, func(w *world) bool {
				n, leader := &w.nodes[i], &w.nodes[m.Leader-1]
				response, ok := n.Fence(epoch, m.Leader, &n.log)
				if ok && leader.IsOpening() && leader.Promise.Epoch == epoch &&
					leader.member(id).flags&hasPromised == 0 {
					leader.responses[i] = response
				}
				return ok
			})
		}
		sent := &w.sent[epoch]
		for at := range min(sent.end, w.nodes[i].log.end+1) {
			try(step{kind: "take", node: id, epoch: epoch, n: at + 1}, func(w *world) bool {
				return b.take(w, i, epoch, at, false)
			})
			if w.crashes < b.crashes && epoch > w.nodes[i].Promise.Epoch {
				try(step{kind: "take and crash", node: id, epoch: epoch, n: at + 1},
					func(w *world) bool {
						return b.take(w, i, epoch, at, true)
					})
			}
		}
		if b.news {
			for at := core.Index(1); at <= core.Index(sent.end); at++ {
				try(step{kind: "match", node: id, epoch: epoch, n: uint8(at)}, func(w *world) bool {
					n := &w.nodes[i]
					n.Match(epoch, w.meta[epoch].Leader, w.sent[epoch].position(at), &n.log)
					w.acknowledge(n)
					return true
				})
			}
		}
		if b.copies {
			for end := uint8(1); end <= sent.end; end++ {
				try(step{kind: "install", node: id, epoch: epoch, n: end}, func(w *world) bool {
					return w.install(i, epoch, end)
				})
			}
		}
	}
	if m.Active || b.leaves {
		try(step{kind: "word", node: id, epoch: epoch}, func(w *world) bool {
			n, m := &w.nodes[i], &w.meta[epoch]
			if b.leaves && n.Leave(m.LeaderAssignment) {
				n.log = smallLog{}
				return true
			}
			if !m.Active || !m.Voters.Has(id) || epoch < n.latestEpoch {
				return false
			}
			n.Activate(m.LeaderAssignment)
			return true
		})
	}
}

// take delivers an entry to a follower. A crash may keep the entry but lose the promise made with
// it.
func (b *bounds) take(w *world, i int, epoch core.Term, at uint8, crash bool) bool {
	n, sent := &w.nodes[i], &w.sent[epoch]
	saved := n.Promise
	e := Entry{Epoch: epoch, Leader: w.meta[epoch].Leader, Prev: sent.position(core.Index(at)),
		At: sent.position(core.Index(at) + 1)}
	switch n.AcceptEntry(&e, &n.log) {
	case VerdictFenced, VerdictMismatch:
		return false
	case VerdictReplace:
		n.log.cut(at)
		n.log.add(sent.entries[at])
	case VerdictAppend:
		n.log.add(sent.entries[at])
	}
	n.MarkMatched(e.At.Index)
	if !b.slow {
		n.log.durable = n.log.end
	}
	if crash {
		w.crashes++
		*n = worldNode{State: NewState(n.Node, saved, n.Suspect), log: n.log}
		return true
	}
	w.acknowledge(n)
	return true
}

// install replaces a node's log with a copy of a prefix of the leader's log.
func (w *world) install(i int, epoch core.Term, end uint8) bool {
	n, copied := &w.nodes[i], w.sent[epoch]
	copied.cut(end)
	copied.durable = end
	leader := w.meta[epoch].Leader
	if !n.MayInstall(epoch, leader, copied.Last(), &n.log) {
		return false
	}
	n.Installed(epoch, leader, core.Index(end))
	n.log = copied
	w.acknowledge(n)
	return true
}

// lead tries every action of a leader, or of a node that is opening its epoch.
func (b *bounds) lead(w *world, i int, try tryStep) {
	n := &w.nodes[i]
	if n.IsOpening() {
		for j := range b.nodes {
			if n.responses[j].Epoch != 0 {
				try(step{kind: "hear", node: n.Node, other: core.NodeID(j + 1)},
					func(w *world) bool {
						return b.hear(w, i, j)
					})
			}
		}
	}
	if !n.IsLeader() {
		return
	}
	records := uint8(0) // producer sequence numbers are rebuilt from the whole log
	for _, e := range n.log.entries[:n.log.end] {
		if e.record() != 0 {
			records++
		}
	}
	if records < b.records {
		try(step{kind: "write", node: n.Node, n: records + 1}, func(w *world) bool {
			return b.append(w, &w.nodes[i], records+1)
		})
	}
	for at := uint8(0); b.corrupt && at < n.log.end; at++ {
		try(step{kind: "discard", node: n.Node, n: at + 1}, func(w *world) bool {
			return w.discard(i, at)
		})
	}
	if b.full {
		b.discardOwn(w, i, try)
	}
	if b.reads && w.reader == 0 {
		try(step{kind: "ask", node: n.Node}, func(w *world) bool {
			w.reader, w.readEpoch, w.readCommitted = n.Node, n.Promise.Epoch, w.committed.end
			return w.nodes[i].StartConfirmation()
		})
	}
}

// discard makes a leader drop an entry, provided that the logs of the replicas that promised its
// epoch show that the entry cannot have been committed.
func (w *world) discard(i int, at uint8) bool {
	n := &w.nodes[i]
	if !n.MayDiscard(core.Index(at)+1, func(node core.NodeID) bool {
		f := &w.nodes[node-1]
		return f.Promise == n.Promise && !f.Suspect && f.log.entries[at] != n.log.entries[at]
	}) {
		return false
	}
	n.log.cut(at)
	n.LostTail(core.Index(at))
	return true
}

// discardOwn tries the two steps by which a leader discards an uncommitted entry that it wrote
// itself. First it resigns, and then it drops the entry when it leads a later epoch. Any of the
// other replicas may have the entry.
func (b *bounds) discardOwn(w *world, i int, try tryStep) {
	n := &w.nodes[i]
	for index := n.commit + 1; index <= core.Index(n.log.end); index++ {
		at := uint8(index)
		if index >= n.epochStart {
			try(step{kind: "resign", node: n.Node, n: at}, func(w *world) bool {
				w.nodes[i].Resign()
				return true
			})
		} else if n.MayDiscardOwn(index, n.own) {
			try(step{kind: "discard own", node: n.Node, n: at}, func(w *world) bool {
				n := &w.nodes[i]
				n.log.cut(at - 1)
				n.LostTail(index - 1)
				n.own = OwnEntries{}
				return true
			})
		}
	}
}

func (b *bounds) hear(w *world, i, j int) bool {
	n, other := &w.nodes[i], &w.nodes[j]
	response := n.responses[j]
	if !n.RecordPromise(other.Node, response, &n.log) {
		n.responses[j] = Response{}
		return b.open(w, n)
	}
	if other.log.Last() != response.Last {
		return false // its log has changed since it responded, so it will be asked again
	}
	// Copy one entry of the newer log per step, so that other events can interleave.
	at := uint8(0)
	for at < n.log.end && n.log.entries[at] == other.log.entries[at] {
		at++
	}
	e := Entry{Epoch: response.Epoch, Leader: n.Node, Prev: other.log.position(core.Index(at)),
		At: other.log.position(core.Index(at) + 1)}
	switch n.AcceptTailEntry(&e, &n.log) {
	case VerdictFenced, VerdictMismatch, VerdictDuplicate:
		panic("an entry that is to be copied does not fit")
	case VerdictReplace:
		n.log.cut(at)
	}
	n.log.add(other.log.entries[at])
	if !b.slow {
		n.log.durable = n.log.end
	}
	return true
}

// fail tries a node's faults and local events, such as fsync and recovery from being suspect.
func (b *bounds) fail(w *world, i int, try tryStep) {
	n := &w.nodes[i]
	if n.log.durable < n.log.end {
		try(step{kind: "sync", node: n.Node}, func(w *world) bool {
			n := &w.nodes[i]
			n.log.durable = n.log.end
			w.acknowledge(n)
			return true
		})
		if n.IsLeader() && w.crashes < b.crashes {
			try(step{kind: "lose tail", node: n.Node}, func(w *world) bool {
				n := &w.nodes[i]
				w.crashes++
				n.log.cut(n.log.durable)
				n.LostTail(core.Index(n.log.end))
				return true
			})
		}
	}
	if w.crashes < b.crashes {
		others := false // whether another node is suspect: only one disk may lose data at a time
		for j := range b.nodes {
			others = others || j != i && w.nodes[j].Suspect
		}
		for keeps := range n.log.end + 1 {
			if keeps >= n.log.durable || b.lossy && !others {
				try(step{kind: "crash", node: n.Node, n: keeps}, func(w *world) bool {
					return b.crash(w, i, keeps)
				})
			}
		}
	}
	if w.wipes < b.wipes {
		try(step{kind: "wipe", node: n.Node}, func(w *world) bool {
			w.wipes++
			w.nodes[i] = worldNode{State: State{Node: n.Node}, gone: true}
			return true
		})
	}
	if n.Suspect {
		for j := range b.nodes {
			if l := &w.nodes[j]; l.IsLeader() && l.Promise.Epoch == n.Promise.Epoch && j != i {
				try(step{kind: "meet", node: n.Node}, func(w *world) bool {
					n := &w.nodes[i]
					n.SetCatchUpTarget(l.Promise.Epoch, core.Index(l.log.end))
					return true
				})
			}
		}
		try(step{kind: "trust", node: n.Node}, func(w *world) bool { return w.nodes[i].ClearSuspect() })
	}
}

func (b *bounds) crash(w *world, i int, keeps uint8) bool {
	n := &w.nodes[i]
	w.crashes++
	lost := keeps < n.log.durable
	n.log.cut(keeps)
	n.log.durable = keeps
	*n = worldNode{State: NewState(n.Node, n.Promise, n.Suspect || lost), log: n.log}
	return true
}

// rejoin brings a wiped node back as a new replica, once an active voter set excludes it.
func (w *world) rejoin(i int) bool {
	n := &w.nodes[i]
	if now := &w.meta[w.epoch]; w.epoch == 0 || !now.Active || w.base.Has(n.Node) {
		return false
	}
	*n = worldNode{State: State{Node: n.Node,
		Promise: Promise{Epoch: w.epoch, Leader: w.meta[w.epoch].Leader}, latestEpoch: w.epoch}}
	return true
}

func (w *world) confirm(i int) bool {
	reader := &w.nodes[w.reader-1]
	if !w.nodes[i].MayConfirm(w.readEpoch) {
		return false
	}
	reader.Confirmed(w.nodes[i].Node, w.readEpoch)
	if reader.LeadershipConfirmed() {
		if uint8(reader.commit) < w.readCommitted {
			w.fault = faultOldRead
		}
		w.forgetRead()
	}
	return true
}
