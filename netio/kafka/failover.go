package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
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
	// A client can notice a crash before this node does. A refresh asks all nodes, so it then takes long enough.
	if refresh := &s.reactor.laggingRefresh; s.reactor.Uptime() < refresh.until {
		if !w.queued {
			w.queued, refresh.waiting = true, append(refresh.waiting, s)
		}
		return
	}
	if lost := s.reactor.LastLost(); lost != nil && s.reactor.Now()-min(lost.At, w.began) < failoverWaitMax {
		if s.reactor.Refresh(); w.needsSuccessorOf(lost.Node) {
			return
		}
	}
	s.call = nil
	s.serveMetadata(w.request)
}

// needsSuccessorOf reports whether a node leads a requested partition that another replica can take over.
func (w *failoverWait) needsSuccessorOf(node core.NodeID) (found bool) {
	check := func(t *core.Topic) {
		found = found || t != nil && slices.ContainsFunc(t.Partitions, func(p core.TopicPartition) bool {
			return p.Leader == node && len(p.Voters) > 1
		})
	}
	if wantsAllTopics(w.request) {
		w.session.eachTopic(check)
	}
	view := w.session.reactor.View()
	for i := range w.request.Topics {
		if t := &w.request.Topics[i]; byID(t) {
			check(view.TopicByID(t.TopicID))
		} else {
			check(view.TopicByName(*t.Topic))
		}
	}
	return found
}

func (w *failoverWait) handleResponse(shard core.ShardID, _ int, a *mail.Response) {
	w.session.reactor.Return(shard, a.Batches)
}

func (w *failoverWait) drop() {}
