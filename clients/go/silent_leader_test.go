package pulsemq

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// The tests in this file run on a simulated clock.

// silentCluster is a client of three nodes. Node 1 leads the only partition of the topic "t".
type silentCluster struct {
	*bubble
	cut    atomic.Bool  // all traffic of node 1 is lost
	lag    atomic.Int64 // how long a write to node 1 takes
	closed atomic.Int32 // the connections to node 1 that the client has closed
}

// faultyLink is a connection to node 1.
type faultyLink struct {
	net.Conn
	cluster *silentCluster
}

func (l faultyLink) Read(b []byte) (int, error) {
	for {
		if n, err := l.Conn.Read(b); err != nil || !l.cluster.cut.Load() {
			return n, err
		}
	}
}

func (l faultyLink) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(l.cluster.lag.Load()))
	if l.cluster.cut.Load() {
		return len(b), nil
	}
	return l.Conn.Write(b)
}

func (l faultyLink) Close() error {
	l.cluster.closed.Add(1)
	return l.Conn.Close()
}

func (s *silentCluster) dial(ctx context.Context, network, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address)
	node, _ := strconv.Atoi(port)
	nc, err := s.broker.Node(uint32(node)).DialPipe(ctx, network, address)
	if node == 1 {
		nc = faultyLink{nc, s}
	}
	return nc, err
}

func inSilentCluster(t *testing.T, timeout time.Duration, replicated bool, test func(*silentCluster)) {
	synctest.Test(t, func(t *testing.T) {
		s := &silentCluster{bubble: &bubble{T: t, broker: fakebroker.NewPipedNodes(3)}}
		t.Cleanup(s.broker.Close)
		s.broker.Features = append(s.broker.Features, proto.FeatureDecline)
		s.broker.FailureTimeoutMs = uint32(timeout.Milliseconds())
		if replicated {
			s.broker.Replicate()
		}
		s.broker.Create("t", 1)
		s.broker.MoveLeader("t", 0, 1)
		s.broker.SetFault(s.respond)
		s.client = connect(t, s.broker, ClientDial(s.dial))
		test(s)
	})
}

// powerCut silences node 1, and replaces it as the leader after a while.
func (s *silentCluster) powerCut(election time.Duration) {
	s.cut.Store(true)
	time.AfterFunc(election, func() { s.broker.MoveLeader("t", 0, 2) })
}

// pipeline starts a producer and a reader of one kind. The result sends a message and waits until it is processed.
func (s *silentCluster) pipeline(kind string) (pass func()) {
	p, err := s.client.NewProducer()
	s.must(err)
	var poll func(context.Context) error
	switch kind {
	case "producer":
		poll = func(context.Context) error { return nil }
	case "consumer":
		poll = pollOf(s.consumer().Poll)
	case "group":
		poll = ackingPollOf(s.group())
	case "worker":
		q, err := s.client.NewQueueConsumer("q", QueueTopics("t"))
		s.must(err)
		poll = func(ctx context.Context) error {
			job, err := q.Poll(ctx)
			if err != nil {
				return err
			}
			return job.Ack().Wait(ctx)
		}
	}
	return func() {
		s.Helper()
		sent := make(chan error, 1) // Send's pooled channels can't be shared between simulations
		s.must(p.SendAsync(within(s), &Message{Topic: "t", Value: []byte("x")}, func(_ Result, err error) { sent <- err }))
		s.must(<-sent)
		s.must(poll(within(s)))
	}
}

func TestClientFollowsTheClustersFailureTimeout(t *testing.T) {
	for _, timeout := range []time.Duration{100 * time.Millisecond, 300 * time.Millisecond} {
		for _, kind := range []string{"producer", "consumer", "group", "worker"} {
			t.Run(fmt.Sprint(kind, "/", timeout), func(t *testing.T) {
				for phase := time.Duration(0); phase < timeout; phase += timeout / 7 {
					inSilentCluster(t, timeout, true, func(s *silentCluster) {
						pass := s.pipeline(kind)
						pass()
						time.Sleep(time.Second + phase)
						began, election := time.Now(), timeout+60*time.Millisecond
						s.powerCut(election)
						pass()
						if added := time.Since(began) - election; added > 40*time.Millisecond {
							s.Errorf("the message arrived %v after the election, want at most 40ms", added)
						}
					})
				}
			})
		}
	}
}

func TestOccasionalProducerLeavesASilentLeader(t *testing.T) {
	const timeout = 300 * time.Millisecond
	for idle := 400 * time.Millisecond; idle < 10*time.Second; idle += 300 * time.Millisecond {
		inSilentCluster(t, timeout, true, func(s *silentCluster) {
			pass := s.pipeline("producer")
			pass()
			s.powerCut(timeout + 60*time.Millisecond)
			time.Sleep(idle)
			most := timeout + 40*time.Millisecond
			if idle > 2500*time.Millisecond {
				most = 10 * time.Millisecond // the client has found the new leader while it was idle
			}
			began := time.Now()
			pass()
			if took := time.Since(began); took > most {
				s.Errorf("a message sent %v after the failure took %v, want at most %v", idle, took, most)
			}
		})
	}
}

func TestClientLeavesASilentLeaderThatItIsStillDialing(t *testing.T) {
	inSilentCluster(t, 100*time.Millisecond, true, func(s *silentCluster) {
		s.pipeline("producer")()
		s.send(0, 1, 1)
		began := time.Now()
		s.powerCut(160 * time.Millisecond)
		s.must(pollOf(s.consumer().Poll)(within(s)))
		if took := time.Since(began); took > 200*time.Millisecond {
			s.Errorf("the first poll took %v, want at most 200ms", took)
		}
	})
}

func TestClientWithoutAFailureTimeoutWaitsTwoSeconds(t *testing.T) {
	inSilentCluster(t, 0, true, func(s *silentCluster) {
		pass := s.pipeline("producer")
		pass()
		began := time.Now()
		s.powerCut(0)
		pass()
		if took := time.Since(began); took < 1800*time.Millisecond || took > 2500*time.Millisecond {
			s.Errorf("the failover took %v, want 1.8s to 2.5s", took)
		}
	})
}

func TestSlowBrokerKeepsItsConnections(t *testing.T) {
	for _, replicated := range []bool{true, false} {
		inSilentCluster(t, 100*time.Millisecond, replicated, func(s *silentCluster) {
			pass := s.pipeline("worker")
			pass()
			s.lag.Store(int64(200 * time.Millisecond))
			for range 10 {
				pass()
				time.Sleep(time.Second)
			}
			s.lag.Store(0)
			time.Sleep(time.Second)
			s.broker.SetFault(func(m proto.Message) fakebroker.Fault {
				if r, ok := m.(*proto.MetadataRequest); ok && r.Selection == proto.TopicSelectionIDs {
					s.Error("the client is still polling, although the broker has recovered")
				}
				return s.respond(m)
			})
			time.Sleep(5 * time.Second)
			if n := s.closed.Load(); n > 0 {
				s.Errorf("the client closed %d connections (replicated: %v), want none", n, replicated)
			}
		})
	}
}

func TestSlowBrokerThatLeadsNothingKeepsItsConnections(t *testing.T) {
	inSilentCluster(t, 100*time.Millisecond, true, func(s *silentCluster) {
		pass := s.pipeline("producer")
		pass()
		s.broker.MoveLeader("t", 0, 2)
		pass()
		time.Sleep(time.Second)
		s.lag.Store(int64(500 * time.Millisecond))
		_, err := askNode[proto.PingResponse](within(s), s.client.Admin(), 1, &proto.PingRequest{})
		s.must(err)
		if n := s.closed.Load(); n > 0 {
			s.Errorf("the client closed %d connections, want none", n)
		}
	})
}

func TestIdleClientPingsEachBrokerOnOneConnection(t *testing.T) {
	// In a minute, a broker gets 267 pings while something waits for it, and an idle connection up to 86.
	for kind, most := range map[string]int{"producer": 2 * 86, "consumer": 267 + 2*86, "group": 2*267 + 2*86} {
		inSilentCluster(t, 300*time.Millisecond, true, func(s *silentCluster) {
			s.pipeline(kind)()
			before := s.broker.Requests(proto.CommandPing)
			time.Sleep(time.Minute)
			pings := s.broker.Requests(proto.CommandPing) - before
			if s.Logf("%s: %d pings a minute", kind, pings); pings > most {
				s.Errorf("an idle %s sent %d pings in a minute, want at most %d", kind, pings, most)
			}
		})
	}
}
