package silence

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A node that was just cut off, like one that was paused, doesn't know yet that it may have missed changes.
func TestAReviewNeedsConfirmedMetadata(t *testing.T) {
	review := &proto.DescribeAccessRequest{WithACLs: true, ForReview: true}
	for i := range 3 { // one of them is the controller
		withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
			n := s.Nodes[i]
			conn := s.connect(n)
			if _, e := s.ask(conn, review); e != nil {
				s.Fail("a review at %v got %v, although the cluster is healthy", n, e)
			}
			for _, other := range s.Nodes {
				if other != n {
					s.Cut(n, other, int64(time.Hour))
					s.Cut(other, n, int64(time.Hour))
				}
			}
			if _, e := s.ask(conn, review); e == nil || e.Code != proto.CodeNotLeader {
				s.Fail("a review at %v got %v right after it was cut off, want NOT_LEADER", n, e)
			}
			if _, e := s.ask(s.connect(n), &proto.DescribeAccessRequest{WithACLs: true}); e != nil {
				s.Fail("listing the principals at %v got %v, want its old ones", n, e)
			}
		})
	}
}
