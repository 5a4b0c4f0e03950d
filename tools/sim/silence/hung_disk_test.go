package silence

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// A node with a hung disk still responds, but misses every change of the metadata. The clients in these tests
// start at that node, and like real ones they keep their connection for as long as it lasts.

// patience is how long a client may take to succeed. A proposal that the hung node has accepted times out in 10 s.
const patience = 12e9

// slowDown delays all writes of a node's disk.
func (s *scene) slowDown(n *world.Node, delay int64) {
	for _, kind := range []core.DiskOpKind{core.DiskWrite, core.DiskSync} {
		s.Inject(n, &mem.Fault{Kind: kind, Count: -1, Action: mem.FaultDelay, Delay: delay})
	}
}

// withHungDisk runs a test once with the controller's disk hung, and once with another node's.
func withHungDisk(t *testing.T, test func(s *scene, hung, healthy *world.Node)) {
	for i, role := range []string{"controller", "follower"} {
		t.Run(role, func(t *testing.T) {
			withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
				at := int(s.Controller()) - 1 + i
				s.startTraffic()
				s.slowDown(s.Nodes[at%3], int64(time.Hour))
				test(s, s.Nodes[at%3], s.Nodes[(at+1)%3])
			})
		})
	}
}

// await runs the cluster until done is true, or the client's patience ends.
func (s *scene) await(what string, done func() bool) {
	s.Await(patience, func() string {
		if done() {
			return ""
		}
		return what
	})
}

func (s *scene) connect(n *world.Node) *client.Conn {
	conn := s.NewConn("client", n)
	conn.Connect(0)
	s.await("a connection", func() bool { return conn.Open })
	return conn
}

// ask returns the response or the error. Both are nil if the connection has ended.
func (s *scene) ask(conn *client.Conn, request proto.Message) (response proto.Message, err *proto.Error) {
	done := !conn.Open
	if !done {
		conn.Request(request, func(m proto.Message, e *proto.Error) { response, err, done = m, e, true })
	}
	s.await(fmt.Sprint("a response to ", request.Command()), func() bool { return done })
	return response, err
}

// askKafka returns nil if the connection has ended.
func (s *scene) askKafka(conn *client.KafkaConn, request kmsg.Request) (response kmsg.Response) {
	done := conn.Wire == nil
	if !done {
		conn.Send(request, func(r kmsg.Response) { response, done = r, true })
	}
	s.await(fmt.Sprintf("a response to %T", request), func() bool { return done })
	return response
}

func (s *scene) connectKafka(n *world.Node) (conn *client.KafkaConn) {
	conns := client.KafkaConns{}
	s.await("a connection", func() bool {
		conn = conns.To(&client.Conn{World: s.World, Node: n})
		return conn != nil
	})
	return conn
}

func creation(topic string) *proto.CreateTopicRequest {
	return &proto.CreateTopicRequest{Name: topic, Partitions: 3}
}

func (s *scene) create(n *world.Node, topic string) {
	if m, e := s.ask(s.connect(n), creation(topic)); m == nil {
		s.Fail("cannot create %s at %v: %v", topic, n, e)
	}
}

func lookup(topic string) *proto.MetadataRequest {
	return &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{topic}}
}

// expectDismissal retries a request until the node ends the connection. Until then, only retriable errors are allowed.
func (s *scene) expectDismissal(n *world.Node, request proto.Message) {
	conn, gone := s.connect(n), false
	conn.Gone = func() { gone = true }
	s.await(fmt.Sprintf("%v keeps a client whose %v it cannot serve", n, request.Command()), func() bool {
		m, e := s.ask(conn, request)
		if page, ok := m.(*proto.MetadataResponse); ok && len(page.Brokers) == len(s.Nodes) {
			e = client.ItemError(&page.Topics[0].Error)
		}
		if m != nil && e == nil || e != nil && !e.Code.Retriable() {
			s.Fail("%v got %v and the error %v, want a retriable error", request.Command(), m, e)
		}
		return gone
	})
}

func TestNodeWithAHungDiskDismissesClientsOfANewTopic(t *testing.T) {
	withHungDisk(t, func(s *scene, hung, healthy *world.Node) {
		s.create(healthy, "new")
		s.expectDismissal(hung, lookup("new"))
	})
}

func TestNodeWithAHungDiskDismissesRequestsThatChangeTheMetadata(t *testing.T) {
	for name, request := range map[string]proto.Message{
		"topic": creation("new"),
		"first group": &proto.JoinGroupRequest{Group: "g", Kind: proto.GroupKindStream, MemberID: "m",
			SessionTimeoutMs: 10000, RebalanceTimeoutMs: 10000, Topics: []string{"t"}},
		"first transaction": &proto.InitTransactionRequest{Name: "t", TimeoutMs: 10000},
	} {
		t.Run(name, func(t *testing.T) {
			withHungDisk(t, func(s *scene, hung, _ *world.Node) { s.expectDismissal(hung, request) })
		})
	}
}

// pulsectl asks for a plan before it changes the cluster. Clients try another node only after SHUTTING_DOWN.
func TestNodeWithAHungDiskSendsRequestsForAPlanElsewhere(t *testing.T) {
	withHungDisk(t, func(s *scene, hung, healthy *world.Node) {
		s.Sleep(10e9)
		plan := &proto.AlterClusterRequest{Action: proto.ClusterActionDrain, NodeID: uint32(hung.ID), ValidateOnly: true}
		if _, e := s.ask(s.connect(hung), plan); e == nil || e.Code != proto.CodeShuttingDown {
			s.Fail("%v responds with %v, want SHUTTING_DOWN", hung, e)
		}
		s.expectDismissal(hung, plan)
		if m, e := s.ask(s.connect(healthy), plan); m == nil {
			s.Fail("%v cannot plan the change: %v", healthy, e)
		}
	})
}

func TestNodeWithAHungDiskDismissesProducersOnceItHasNoIDs(t *testing.T) {
	withHungDisk(t, func(s *scene, hung, _ *world.Node) {
		s.Sleep(8e9)
		conn := s.connect(hung)
		for served := true; served; {
			m, _ := s.ask(conn, &proto.InitProducerRequest{})
			served = m != nil
		}
		s.expectDismissal(hung, &proto.InitProducerRequest{})
	})
}

// Operators need the node's own account of its state.
func TestNodeWithAHungDiskKeepsClientsThatItCanServe(t *testing.T) {
	withHungDisk(t, func(s *scene, hung, _ *world.Node) {
		conn := s.connect(hung)
		s.Sleep(10e9)
		for _, request := range []proto.Message{lookup(s.topic.Name), &proto.DescribeClusterRequest{}, &proto.InitProducerRequest{}} {
			if m, e := s.ask(conn, request); m == nil || !conn.Open {
				s.Fail("%v failed or ended the connection: %v", request.Command(), e)
			}
		}
	})
}

func kafkaLookup(topic string) *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
}

// expectKafkaDismissal retries a lookup until the node ends the connection.
func (s *scene) expectKafkaDismissal(n *world.Node, request kmsg.Request) {
	conn := s.connectKafka(n)
	s.await(fmt.Sprintf("%v keeps a client whose %T it cannot serve", n, request), func() bool {
		response := s.askKafka(conn, request)
		if m, ok := response.(*kmsg.MetadataResponse); ok && m.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
			s.Fail("%v says that the topic %s does not exist", n, *m.Topics[0].Topic)
		}
		s.Sleep(100e6)
		return response == nil
	})
}

func TestNodeWithAHungDiskDismissesKafkaClients(t *testing.T) {
	for name, request := range map[string]func(s *scene, healthy *world.Node) kmsg.Request{
		"new topic": func(s *scene, healthy *world.Node) kmsg.Request {
			s.create(healthy, "new")
			return kafkaLookup("new")
		},
		"former leader": func(s *scene, _ *world.Node) kmsg.Request { return kafkaLookup(s.topic.Name) },
		"first group": func(*scene, *world.Node) kmsg.Request {
			return &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHungDisk(t, func(s *scene, hung, healthy *world.Node) { s.expectKafkaDismissal(hung, request(s, healthy)) })
		})
	}
}

func TestNodeWithAHungDiskIsNotKafkasController(t *testing.T) {
	withHungDisk(t, func(s *scene, hung, _ *world.Node) {
		conn := s.connectKafka(hung)
		s.Sleep(3e9)
		create := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 60000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 3}}}
		if r, ok := s.askKafka(conn, create).(*kmsg.CreateTopicsResponse); !ok || r.Topics[0].ErrorCode != kerr.NotController.Code {
			s.Fail("CreateTopics got %+v, want NOT_CONTROLLER", r)
		}
	})
}

func TestCutOffNodeDismissesClientsOfANewTopic(t *testing.T) {
	withScene(t, all(3, core.FailureTimeoutDefault), func(s *scene) {
		n := s.Nodes[0]
		for _, other := range s.Nodes[1:] {
			s.Cut(n, other, int64(time.Hour))
			s.Cut(other, n, int64(time.Hour))
		}
		s.Sleep(1e9)
		s.create(s.Nodes[1], "new")
		s.expectDismissal(n, lookup("new"))
		s.expectKafkaDismissal(n, kafkaLookup("new"))
	})
}

// No other node would serve the client any better.
func TestNodesKeepTheirClientsIfAllDisksHang(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		withScene(t, all(nodes, core.FailureTimeoutDefault), func(s *scene) {
			for _, n := range s.Nodes {
				s.slowDown(n, int64(time.Hour))
			}
			for _, n := range s.Nodes {
				conn := s.connect(n)
				conn.Gone = func() { s.Fail("%v has ended a connection", n) }
				request := creation("new")
				request.TimeoutMs = 7000
				if _, e := s.ask(conn, request); e == nil || e.Code != proto.CodeTimedOut {
					s.Fail("creating a topic at %v got %v, want TIMED_OUT", n, e)
				}
				s.ask(conn, lookup("new"))
			}
			s.Sleep(1e9)
		})
	}
}
