package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// failoverWaitMax is how long Metadata requests may wait for new leaders, from the loss of a node.
const failoverWaitMax = int64(time.Second)

// failoverWait is a Metadata request that waits for new leaders. Clients ask as soon as their connection breaks,
// which is just too early. franz-go would then keep the outdated response for five seconds.
type failoverWait struct {
	session *session
	request *kmsg.MetadataRequest
	began   int64
	queued  bool // in laggingRefresh.waiting
}

func (w *failoverWait) resume() {
	s := w.session
	if s.reactor.Phase() == netio.Serving && (w.awaitsRefresh() || w.awaitsSuccessor()) {
		return
	}
	s.call = nil
	s.serveMetadata(w.request)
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

func (w *failoverWait) awaitsSuccessor() bool {
	r := w.session.reactor
	lost := r.LastLost()
	if lost == nil || r.Now()-min(lost.At, w.began) >= failoverWaitMax {
		return false
	}
	r.Refresh()
	return w.needsSuccessorOf(lost.Node)
}

// needsSuccessorOf reports whether a node leads a requested partition that another replica can take over.
func (w *failoverWait) needsSuccessorOf(node core.NodeID) (found bool) {
	w.session.eachRequestedTopic(w.request, func(t *core.Topic) {
		found = found || w.session.canSee(t.Name) && slices.ContainsFunc(t.Partitions, func(p core.TopicPartition) bool {
			return p.Leader == node && len(p.Voters) > 1
		})
	})
	return found
}

func (w *failoverWait) handleResponse(shard core.ShardID, _ int, a *mail.Response) {
	w.session.reactor.Return(shard, a.Batches)
}

func (w *failoverWait) drop() {}
