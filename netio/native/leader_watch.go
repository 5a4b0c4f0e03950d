package native

import (
	"time"

	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// leaderWatchWait is how long a watch waits if no leader changes.
const leaderWatchWait = int64(time.Second)

// leaderWatch is a METADATA request that waits for new leaders. It is not pending, so it uses no room in the window,
// doesn't count in the latency metrics, and doesn't keep the session busy. A session has at most one.
type leaderWatch struct {
	id       uint64
	epoch    uint64 // that the client knows; 0 if there is no watch
	deadline int64  // Reactor.Uptime
}

// watchLeaders starts a watch, and ends the previous one.
func (s *session) watchLeaders(id uint64, m *proto.MetadataRequest) *proto.Error {
	if m.Selection == proto.TopicSelectionAll || len(m.Names)+len(m.IDs) > 0 {
		return proto.CodeInvalidRequest.Errorf("a request with watch_epoch must select no topics")
	}
	s.endPending(id)
	s.watch.deadline = 0
	s.checkWatch()
	s.watch = leaderWatch{id: id, epoch: m.WatchEpoch, deadline: s.reactor.Uptime() + leaderWatchWait}
	s.checkWatch()
	return nil
}

// checkWatch ends the session's watch if it has a reason to. It is called on every tick.
func (s *session) checkWatch() {
	r, w := s.reactor, s.watch
	if w.epoch == 0 {
		return
	}
	switch reason := r.StaleReason(); {
	case r.Phase() != netio.Serving:
		s.push(w.id, errShuttingDown)
	case reason != "":
		s.push(w.id, s.unconfirmed(reason)) // it is not the client's error, so the metrics don't count it
	case r.AnnouncedLeaders() > w.epoch || r.Uptime() >= w.deadline:
		response := s.metadataResponse()
		response.SameLeaders = r.View().LeadersEpoch() <= w.epoch
		for _, silent := range r.Silent() {
			if !silent.CutLink {
				response.SilentNodes = append(response.SilentNodes, uint32(silent.Node))
			}
		}
		s.push(w.id, response)
	default:
		return
	}
	s.watch = leaderWatch{}
}
