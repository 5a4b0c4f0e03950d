package kafka

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// failoverWaitMax is how long lookups may wait for new leaders, from the loss of a node.
const failoverWaitMax = int64(time.Second)

// failoverWait is a Metadata or FindCoordinator request that waits for new leaders. Clients ask as soon as their
// connection breaks or a request fails, which is just too early. franz-go would then keep the outdated response for
// five seconds.
type failoverWait struct {
	session *session
	// concerns reports whether any of the requested partitions matches.
	concerns func(matches func(*core.TopicPartition) bool) bool
	// missing reports whether this node lacks a requested topic.
	missing func() bool
	serve   func()
	began   int64
	queued  bool // in laggingRefresh.waiting
}

// afterFailover calls serve once the leaders that a lookup concerns are as current as this node can know them.
func (s *session) afterFailover(concerns func(func(*core.TopicPartition) bool) bool, missing func() bool, serve func()) {
	s.call = &failoverWait{session: s, concerns: concerns, missing: missing, serve: serve, began: s.reactor.Now()}
	s.call.resume()
}

func (w *failoverWait) resume() {
	s, r := w.session, w.session.reactor
	// A node that is still in contact with the controller knows as much as any other.
	fails := (r.IsCutOff() || r.Stale()) && w.concerns(r.mayBeDeposed) || r.OthersKnowBetter() && w.missing()
	if !fails && r.Phase() == netio.Serving && (w.awaitsRefresh() || w.awaitsSuccessor()) {
		return
	}
	s.call = nil
	if s.admitLookup(fails) {
		w.serve()
	}
}

// awaitsRefresh reports whether another session is asking all nodes for their lagging replicas. A client can notice
// a crash before this node does. The refresh waits for the crashed node, which gives this one time to notice.
func (w *failoverWait) awaitsRefresh() bool {
	r := w.session.reactor
	if r.Uptime() >= r.laggingRefresh.until {
		return false
	}
	if !w.queued {
		w.queued, r.laggingRefresh.waiting = true, append(r.laggingRefresh.waiting, w.session)
	}
	return true
}

// awaitsSuccessor reports whether the leader of a requested partition may be about to be replaced.
func (w *failoverWait) awaitsSuccessor() bool {
	r := w.session.reactor
	suspects := r.recentlyLost()
	if len(suspects) == 0 || r.Now()-w.began >= failoverWaitMax {
		return false
	}
	r.Refresh()
	return w.concerns(func(p *core.TopicPartition) bool {
		return len(p.Voters) > 1 && slices.Contains(suspects, p.Leader)
	})
}

// recentlyLost returns the nodes that have disconnected or fallen silent, and may not have been replaced yet.
func (r *reactor) recentlyLost() (nodes []core.NodeID) {
	if lost := r.LastLost(); lost != nil && r.Now()-lost.At < failoverWaitMax {
		nodes = append(nodes, lost.Node)
	}
	for _, silent := range r.Silent() {
		if r.Now()-silent.At < failoverWaitMax {
			nodes = append(nodes, silent.Node)
		}
	}
	return nodes
}

// wasReplaced reports whether a node is silent, and no longer leads any partition.
func (r *reactor) wasReplaced(node core.NodeID) bool {
	if r.IsCutOff() || !slices.ContainsFunc(r.Silent(), func(n mail.LostNode) bool { return n.Node == node }) {
		return false
	}
	leads := false
	r.View().TopicsAfter("", func(t *core.Topic) bool {
		leads = slices.ContainsFunc(t.Partitions, func(p core.TopicPartition) bool { return p.Leader == node })
		return !leads
	})
	return !leads
}

func (w *failoverWait) handleResponse(shard core.ShardID, _ int, a *mail.Response) {
	w.session.reactor.Return(shard, a.Batches)
}

func (w *failoverWait) drop() {}
