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
		kept, lost := s.threeVotersAndTheRest()
		s.separate(kept, lost)
		s.Sleep(8e9)
		s.create(kept[0], "new")
		m, _ := s.ask(s.connect(kept[1]), lookup("missing"))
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

// A node that saw a voter exit doesn't learn of its return on the other side of a network partition.
func TestAVoterThatHasExitedIsNotPartOfAQuorum(t *testing.T) {
	withScene(t, all(7, core.FailureTimeoutDefault), func(s *scene) {
		voters, rest := s.threeVotersAndTheRest()
		minority, restarted := voters[:2], voters[2]
		restarted.KeptDown = true
		restarted.Kill()
		s.Sleep(2e9)
		s.separate(minority, append(rest, restarted))
		restarted.KeptDown = false
		s.Sleep(8e9)
		s.create(rest[0], "new")
		r, ok := s.askKafka(s.connectKafka(minority[0]), kafkaLookup("new")).(*kmsg.MetadataResponse)
		if ok && r.Topics[0].ErrorCode != kerr.LeaderNotAvailable.Code {
			s.Fail("Kafka's Metadata got %+v, want LEADER_NOT_AVAILABLE or a closed connection", r.Topics[0])
		}
	})
}

func (s *scene) threeVotersAndTheRest() (voters, rest []*world.Node) {
	m, _ := s.ask(s.connect(s.Nodes[0]), &proto.DescribeClusterRequest{})
	for _, n := range m.(*proto.DescribeClusterResponse).Nodes {
		if n.Voter && len(voters) < 3 {
			voters = append(voters, s.Nodes[n.NodeID-1])
		} else {
			rest = append(rest, s.Nodes[n.NodeID-1])
		}
	}
	return voters, rest
}

// separate cuts every link between two sets of nodes.
func (s *scene) separate(some, others []*world.Node) {
	for _, a := range some {
		for _, b := range others {
			s.Cut(a, b, int64(time.Hour))
			s.Cut(b, a, int64(time.Hour))
		}
	}
}
