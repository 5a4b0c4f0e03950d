package silence

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

var review = &proto.DescribeAccessRequest{WithACLs: true, ForReview: true}

// A node that was just cut off, like one that was paused, doesn't know yet that it may have missed changes.
func TestAListingNeedsConfirmedMetadata(t *testing.T) {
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
			if _, e := s.ask(conn, review); e == nil || e.Code != proto.CodeShuttingDown {
				s.Fail("a review at %v got %v right after it was cut off, want SHUTTING_DOWN", n, e)
			}
			for _, listing := range []proto.Message{&proto.MetadataRequest{Selection: proto.TopicSelectionAll, Complete: true},
				&proto.DescribeAccessRequest{}, &proto.DescribeQueueConfigRequest{}} {
				if _, e := s.ask(s.connect(n), listing); e == nil || e.Code != proto.CodeShuttingDown {
					s.Fail("%v at %v got %v, want SHUTTING_DOWN", listing.Command(), n, e)
				}
			}
			for _, needed := range []proto.Message{lookup(s.topic.Name), &proto.DescribeAccessRequest{CallerOnly: true},
				&proto.MetadataRequest{Selection: proto.TopicSelectionAll}, &proto.DescribeQueueConfigRequest{Group: "jobs"}} {
				if m, e := s.ask(s.connect(n), needed); m == nil {
					s.Fail("%v at %v got %v, but it must work during an outage", needed.Command(), n, e)
				}
			}
		})
	}
}

// Each node accepts the deletion, so the later ones may be rejected only once they are in the log. That advances the epoch too.
// Any accepted change would hide the effect, so there are several rounds.
func TestMetadataIsCurrentAfterARejectedChange(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		s.askKafka(s.connectKafka(s.Nodes[0]), &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "billing"})
		for range 5 {
			s.create(s.Nodes[0], "old")
			s.Sleep(2e9)
			s.deleteAtEveryNode("old")
			s.Sleep(1e8)
			listsOffsets := false
			for _, n := range s.Nodes {
				if _, e := s.ask(s.connect(n), review); e != nil {
					t.Fatalf("a review at %v got %v, although the cluster is healthy", n, e)
				}
				r, ok := s.askKafka(s.connectKafka(n), &kmsg.OffsetFetchRequest{Version: 5, Group: "billing"}).(*kmsg.OffsetFetchResponse)
				listsOffsets = listsOffsets || ok && r.ErrorCode == 0
			}
			if !listsOffsets {
				t.Fatal("the coordinator doesn't list all offsets of a group")
			}
		}
	})
}

func (s *scene) deleteAtEveryNode(topic string) {
	var conns []*client.Conn
	for _, n := range s.Nodes {
		conns = append(conns, s.connect(n))
	}
	responses := 0
	for _, conn := range conns {
		conn.Request(&proto.DeleteTopicRequest{Name: topic}, func(proto.Message, *proto.Error) { responses++ })
	}
	s.await("the deletions", func() bool { return responses == len(conns) })
}

// Any client may ask for a review, so reviews must not use up the room for other clients' requests.
func TestReviewsDoNotCrowdOutOtherRequests(t *testing.T) {
	for name, c := range map[string]struct {
		connections, reviews int
		other                proto.Message
	}{
		"few connections and a change":  {3, 30, creation("new")},
		"few connections and a review":  {3, 30, review},
		"many connections and a change": {200, 1, creation("new")},
	} {
		t.Run(name, func(t *testing.T) {
			withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
				n := s.Nodes[0]
				var flood []*client.Conn
				for range c.connections {
					flood = append(flood, s.connect(n))
				}
				conn := s.connect(n)
				s.holdUp(n)
				for _, f := range flood {
					for range c.reviews {
						f.Request(review, func(proto.Message, *proto.Error) {})
					}
				}
				s.Sleep(20e6)
				if _, e := s.ask(conn, c.other); e != nil {
					t.Fatalf("%v got %v", c.other.Command(), e)
				}
			})
		})
	}
}

// These Kafka requests wait for the controller too, before any permission is checked.
func TestKafkaListingsDoNotCrowdOutChanges(t *testing.T) {
	for _, listing := range []kmsg.Request{&kmsg.ListGroupsRequest{}, &kmsg.OffsetFetchRequest{Version: 5, Group: "billing"}} {
		withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
			n := s.Nodes[0]
			var flood []*client.KafkaConn
			for range 100 {
				flood = append(flood, s.connectKafka(n))
			}
			conn := s.connect(n)
			s.holdUp(n)
			for _, f := range flood {
				f.Send(listing, func(kmsg.Response) {})
			}
			s.Sleep(20e6)
			if _, e := s.ask(conn, creation("new")); e != nil {
				t.Errorf("creating a topic during a flood of %T got %v", listing, e)
			}
		})
	}
}

// holdUp delays a node's messages to the others for a moment, so that requests which need the controller pile up.
func (s *scene) holdUp(n *world.Node) {
	for _, other := range s.Nodes {
		if other != n {
			s.Cut(n, other, 50e6)
		}
	}
}
