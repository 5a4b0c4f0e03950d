package native

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A client sends DESCRIBE_ACCESS with for_review before it compares the cluster with a file. With outdated metadata, it
// could find nothing to change, or miss a deny. A node that was paused doesn't know that it has missed changes, so each
// review waits until the controller has confirmed the metadata.

// reviewWaitMs limits that wait, so that the client has time left to try another node.
const reviewWaitMs = 1000

var errReviewInProgress = &proto.Error{Code: proto.CodeOverloaded,
	Text: "this connection already has a review in progress; wait for its response"}

func (s *session) beginReview(id uint64, m *proto.DescribeAccessRequest) *proto.Error {
	if reason := s.reactor.StaleReason(); reason != "" {
		return s.outdatedReview(reason)
	}
	for _, parked := range s.parked {
		if parked.Command() == proto.CommandDescribeAccess { // all connections share the room for waiting reviews
			return errReviewInProgress
		}
	}
	return s.park(id, m, &mail.MetadataEpoch{}, reviewWaitMs)
}

// finishReview responds if the confirmed metadata is in effect, also for the caller's own permissions. Otherwise the client retries.
func (s *session) finishReview(confirmation *mail.Response, m *proto.DescribeAccessRequest) *proto.Error {
	if e := confirmation.Err; e != nil && e.Code == proto.CodeOverloaded {
		return s.outdatedReview("too many requests are waiting for the controller")
	} else if e != nil {
		return s.outdatedReview("no controller has confirmed it")
	}
	if s.reactor.View().Epoch() < confirmation.Body.(*mail.MetadataEpoch).Epoch || !s.conn.HasCurrentPolicy() {
		return s.outdatedReview("it is still applying changes")
	}
	return s.describeAccess(confirmation.ID, m)
}

func (s *session) outdatedReview(reason string) *proto.Error {
	return proto.CodeNotLeader.Errorf("the metadata of node %d may be out of date because %s; try another node (see pulsectl cluster health)",
		s.reactor.settings.NodeID, reason)
}
