package silence

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// A minority of the nodes can have a majority of the metadata voters, for example after the loss of the largest rack.
func TestMinorityWithAQuorumKnowsThatATopicIsMissing(t *testing.T) {
	withScene(t, all(7, core.FailureTimeoutDefault), func(s *scene) {
		var kept, lost []*world.Node
		m, _ := s.ask(s.connect(s.Nodes[0]), &proto.DescribeClusterRequest{})
		for _, n := range m.(*proto.DescribeClusterResponse).Nodes {
			if n.Voter && len(kept) < 3 {
				kept = append(kept, s.Nodes[n.NodeID-1])
			} else {
				lost = append(lost, s.Nodes[n.NodeID-1])
			}
		}
		for _, a := range kept {
			for _, b := range lost {
				s.Cut(a, b, int64(time.Hour))
				s.Cut(b, a, int64(time.Hour))
			}
		}
		s.Sleep(8e9)
		s.create(kept[0], "new")
		m, _ = s.ask(s.connect(kept[1]), lookup("missing"))
		if page, ok := m.(*proto.MetadataResponse); !ok || page.Topics[0].Error.Code != proto.CodeUnknownTopic {
			s.Fail("METADATA got %+v, want UNKNOWN_TOPIC", m)
			return
		}
		r, ok := s.askKafka(s.connectKafka(kept[1]), kafkaLookup("missing")).(*kmsg.MetadataResponse)
		if !ok || r.Topics[0].ErrorCode != kerr.UnknownTopicOrPartition.Code {
			s.Fail("Kafka's Metadata got %+v, want UNKNOWN_TOPIC_OR_PARTITION", r)
		}
	})
}
