package kafka

import (
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// endpointTypeBroker is the only valid DescribeCluster endpoint type: there are no separate
// controllers.
const endpointTypeBroker = 1

// listener returns the name under which nodes advertise the listener that this client uses.
func (s *session) listener() string {
	return core.NamedListener(core.ListenerKafka, s.conn.Address.Listener)
}

// brokers returns the nodes that have the client's listener. It omits nodes that are down, because tools
// query and wait for every listed broker.
func (s *session) brokers() []kmsg.MetadataResponseBroker {
	return s.brokersExcept(s.reactor.settings.Unreachable)
}

// exitedListedTime is how long librdkafka still sees a node whose process has exited. It is about as
// long as Kafka takes to notice a crash (broker.session.timeout.ms).
const exitedListedTime = int64(10 * time.Second)

// brokersForMetadata returns the nodes that a Metadata response lists.
func (s *session) brokersForMetadata(m *kmsg.MetadataRequest) []kmsg.MetadataResponseBroker {
	switch {
	case s.isFranz:
		// While a node is in the list, franz-go keeps it as a coordinator, and waits for each request to it to time out.
		return s.brokersExcept(func(node core.NodeID) bool {
			return s.reactor.settings.Unreachable(node) || s.reactor.wasReplaced(node)
		})
	case s.needsExited && len(m.Topics) > 0:
		// Other clients waste retries on an exited node, and Java's share consumer even ignores its successor.
		return s.brokersWithExited()
	}
	return s.brokers()
}

// brokersWithExited is like brokers, but keeps the nodes that have just exited. librdkafka replaces a group's
// coordinator only after it has failed to connect to it. If the node leaves the list first, a transactional producer
// never sends its offsets. A node that hangs is not kept, because clients would wait for its responses.
func (s *session) brokersWithExited() []kmsg.MetadataResponseBroker {
	r := s.reactor
	return s.brokersExcept(func(node core.NodeID) bool {
		return r.settings.Unreachable(node) && !slices.ContainsFunc(r.Exited(), func(n mail.LostNode) bool {
			return n.Node == node && r.Now()-n.At < exitedListedTime
		})
	})
}

func (s *session) brokersExcept(omit func(core.NodeID) bool) []kmsg.MetadataResponseBroker {
	own := kmsg.MetadataResponseBroker{NodeID: int32(s.reactor.settings.NodeID),
		Host: s.conn.Address.Host, Port: int32(s.conn.Address.Port)}
	nodes := s.reactor.View().Brokers()
	if len(nodes) <= 1 {
		return []kmsg.MetadataResponseBroker{own}
	}
	var list []kmsg.MetadataResponseBroker
	for i := range nodes {
		if omit(nodes[i].ID) {
			continue
		}
		broker := own
		// Every node must report the same addresses, because clients reconnect when one changes.
		if host, port, err := net.SplitHostPort(nodes[i].Address(s.listener())); err == nil {
			number, _ := strconv.ParseUint(port, 10, 16)
			broker.NodeID, broker.Host, broker.Port = int32(nodes[i].ID), host, int32(number)
		} else if nodes[i].ID != s.reactor.settings.NodeID {
			continue
		}
		if nodes[i].Rack != "" {
			broker.Rack = &nodes[i].Rack
		}
		list = append(list, broker)
	}
	return list
}

// controllerID returns the node to which the client should send changes. Every node accepts them, unless the others
// have left it behind.
func (s *session) controllerID() int32 {
	other := int32(s.reactor.LeftBehindBy())
	if other != 0 && slices.ContainsFunc(s.brokers(), func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == other }) {
		return other
	}
	return int32(s.reactor.settings.NodeID)
}

func (s *session) describeCluster(m *kmsg.DescribeClusterRequest) {
	response := kmsg.NewPtrDescribeClusterResponse()
	if m.Version >= 1 && m.EndpointType != endpointTypeBroker {
		response.ErrorCode = int16(codeMismatchedEndpointType)
		response.ErrorMessage = new("PulseMQ has no separate controllers: use bootstrap.servers")
		s.respond(response)
		return
	}
	response.ClusterAuthorizedOperations = s.operations(m.IncludeClusterAuthorizedOperations,
		proto.ResourceCluster, "")
	response.ClusterID = s.reactor.View().ClusterID()
	response.ControllerID = s.controllerID()
	for _, b := range s.brokers() {
		response.Brokers = append(response.Brokers, kmsg.DescribeClusterResponseBroker{
			NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
	}
	s.respond(response)
}
