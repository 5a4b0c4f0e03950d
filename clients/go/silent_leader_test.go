package pulsemq

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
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

func inSilentCluster(t *testing.T, replicated bool, test func(*silentCluster), options ...ClientOption) {
	synctest.Test(t, func(t *testing.T) {
		s := &silentCluster{bubble: &bubble{T: t, broker: fakebroker.NewPipedNodes(3)}}
		t.Cleanup(s.broker.Close)
		s.broker.Features = append(s.broker.Features, proto.FeatureDecline)
		if replicated {
			s.broker.Replicate()
		}
		s.broker.Create("t", 1)
		s.broker.MoveLeader("t", 0, 1)
		s.broker.SetFault(s.respond)
		s.client = connect(t, s.broker, append(options, ClientDial(s.dial))...)
		test(s)
	})
}

// powerCut silences node 1, and replaces it as the leader after a while.
func (s *silentCluster) powerCut(election time.Duration) {
	s.cut.Store(true)
	time.AfterFunc(election, func() {
		s.broker.SetSilent(1)
		s.broker.MoveLeader("t", 0, 2)
	})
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

// election is the time from a power cut to the new leader.
const election = 360 * time.Millisecond

var readerKinds = []string{"producer", "consumer", "group", "worker"}

func TestClientFollowsANewLeaderImmediately(t *testing.T) {
	for _, kind := range readerKinds {
		t.Run(kind, func(t *testing.T) {
			for idle := time.Duration(0); idle < 3*time.Second; idle += 170 * time.Millisecond {
				inSilentCluster(t, true, func(s *silentCluster) {
					pass := s.pipeline(kind)
					pass()
					time.Sleep(idle)
					began := time.Now()
					s.powerCut(election)
					pass()
					if added := time.Since(began) - election; added > 20*time.Millisecond {
						s.Errorf("after %v of idling, the message arrived %v after the election, want at most 20ms", idle, added)
					}
				})
			}
		})
	}
}

func TestIdleProducerLeavesASilentLeader(t *testing.T) {
	for idle := 400 * time.Millisecond; idle < 5*time.Second; idle += 300 * time.Millisecond {
		inSilentCluster(t, true, func(s *silentCluster) {
			pass := s.pipeline("producer")
			pass()
			time.Sleep(time.Second)
			s.powerCut(election)
			time.Sleep(idle)
			began := time.Now()
			pass()
			if took := time.Since(began); took > 10*time.Millisecond {
				s.Errorf("a message sent %v after the failure took %v, want at most 10ms", idle, took)
			}
		})
	}
}

func TestClientLeavesASilentLeaderThatItIsStillDialing(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		s.pipeline("producer")()
		s.send(0, 1, 1)
		began := time.Now()
		s.powerCut(election)
		s.must(pollOf(s.consumer().Poll)(within(s)))
		if added := time.Since(began) - election; added > 20*time.Millisecond {
			s.Errorf("the first poll ended %v after the election, want at most 20ms", added)
		}
	})
}

func TestClientFailsOverIfBrokersIgnoreItsWatches(t *testing.T) {
	for _, kind := range readerKinds {
		inSilentCluster(t, true, func(s *silentCluster) {
			s.broker.IgnoreWatches = true
			pass := s.pipeline(kind)
			pass()
			time.Sleep(time.Second)
			began := time.Now()
			s.powerCut(election)
			pass()
			if added := time.Since(began) - election; added > 1800*time.Millisecond {
				s.Errorf("%s: the message arrived %v after the election, want at most 1.8s", kind, added)
			}
		})
	}
}

func TestAdminCallLeavesASilentBrokerThatLeadsNothing(t *testing.T) {
	for range 20 { // the client chooses its brokers at random
		inSilentCluster(t, true, func(s *silentCluster) {
			_, err := s.client.Admin().ListTopics(within(s))
			s.must(err)
			time.Sleep(time.Second)
			s.cut.Store(true)
			began := time.Now()
			_, err = s.client.Admin().ListTopics(within(s))
			s.must(err)
			if took := time.Since(began); took > 4*time.Second {
				s.Errorf("the call took %v, want at most 4s", took)
			}
		})
	}
}

// confirmWithoutAWatch makes node 1 the broker for admin calls, after its watch has moved to another node.
func (s *silentCluster) confirmWithoutAWatch() *conn.Conn {
	_, err := s.client.Admin().ListTopics(within(s))
	s.must(err)
	time.Sleep(time.Second)
	s.broker.Node(1).DropAll()
	time.Sleep(time.Second)
	live, err := s.client.cluster.Leader(within(s), cluster.RoleProduce, 1)
	s.must(err)
	s.client.confirmed.Store(live)
	return live
}

func TestAdminCallLeavesASilentBrokerThatHasNoWatch(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		s.confirmWithoutAWatch()
		s.cut.Store(true)
		s.broker.SetSilent(1)
		began := time.Now()
		_, err := s.client.Admin().ListTopics(within(s))
		s.must(err)
		if took := time.Since(began); took > 2600*time.Millisecond {
			s.Errorf("the call took %v, want at most 2.6s", took)
		}
	})
}

func TestResponsiveBrokerThatIsListedAsSilentKeepsItsConnection(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		live := s.confirmWithoutAWatch()
		s.broker.SetSilent(1)
		time.Sleep(10 * time.Second)
		s.must(live.Err())
	})
}

// countRejectedLogins fails each new connection with an error.
func (s *silentCluster) countRejectedLogins(rejection *proto.Error) *atomic.Int64 {
	logins := new(atomic.Int64)
	s.broker.SetMechanisms(proto.MechanismSCRAM)
	s.broker.SetFault(func(m proto.Message) (f fakebroker.Fault) {
		if m.Command() == proto.CommandAuth {
			logins.Add(1)
			f.Reject = rejection
		}
		return f
	})
	return logins
}

// connectedNodes returns the number of nodes to which the client is connected.
func (s *silentCluster) connectedNodes() (n int) {
	for node := range uint32(3) {
		n += min(s.broker.Node(node+1).Sessions(), 1)
	}
	return n
}

func TestIdleClientDoesNotRepeatARejectedLogin(t *testing.T) {
	for _, rejection := range []*proto.Error{rejectedAsInvalid, {Code: ErrTooManyConnections}} {
		inSilentCluster(t, true, func(s *silentCluster) {
			_, err := s.client.Admin().ListTopics(within(s))
			s.must(err)
			time.Sleep(time.Second)
			logins := s.countRejectedLogins(rejection)
			for node := range uint32(3) {
				s.broker.Node(node + 1).DropAll()
			}
			time.Sleep(5 * time.Minute)
			if n := logins.Load(); n < 1 || n > 2 {
				s.Errorf("%v: the client tried %d logins, want 1 or 2", rejection.Code, n)
			}

			s.acceptLogins()
			_, err = s.client.Admin().ListTopics(within(s))
			s.must(err)
			time.Sleep(time.Second)
			if n := s.connectedNodes(); n < 2 {
				s.Errorf("%v: after a call, the client is connected to %d nodes, want at least 2", rejection.Code, n)
			}
		}, fixedPassword)
	}
}

func TestConnectedClientRetriesARejectedWatchOnceAMinute(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		_, err := s.client.Admin().ListTopics(within(s))
		s.must(err)
		logins := s.countRejectedLogins(&proto.Error{Code: ErrTooManyConnections})
		time.Sleep(150 * time.Second)
		if n := logins.Load(); n != 3 {
			s.Errorf("the client tried %d logins in 150s, want 3", n)
		}
		s.acceptLogins()
		time.Sleep(time.Minute)
		if n := s.connectedNodes(); n != 2 {
			s.Errorf("the client is connected to %d nodes, want 2", n)
		}
	}, fixedPassword)
}

func TestSlowLeaderKeepsItsConnections(t *testing.T) {
	for _, replicated := range []bool{true, false} {
		inSilentCluster(t, replicated, func(s *silentCluster) {
			s.broker.Create("other", 1)
			pass := s.pipeline("worker")
			pass()
			s.lag.Store(int64(200 * time.Millisecond))
			s.broker.SetSilent(1)
			for i := range uint32(10) {
				s.broker.MoveLeader("other", 0, 2+i%2)
				pass()
				time.Sleep(time.Second)
			}
			s.lag.Store(0)
			time.Sleep(5 * time.Second)
			if n := s.closed.Load(); n > 0 {
				s.Errorf("the client closed %d connections (replicated: %v), want none", n, replicated)
			}
		})
	}
}

func TestSlowFormerLeaderKeepsItsConnections(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		pass := s.pipeline("producer")
		pass()
		time.Sleep(time.Second)
		s.lag.Store(int64(400 * time.Millisecond))
		s.broker.MoveLeader("t", 0, 2)
		pass()
		time.Sleep(5 * time.Second)
		s.lag.Store(0)
		time.Sleep(time.Second)
		if n := s.closed.Load(); n > 0 {
			s.Errorf("the client closed %d connections, want none", n)
		}
	})
}

func TestWatchDoesNotDelayABatchThatNeedsTheWholeWindow(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		s.broker.Create("wide", 3)
		p, err := s.client.NewProducer()
		s.must(err)
		sendToAll := func() {
			for partition := range uint32(3) {
				sent := make(chan error, 1)
				s.must(p.SendAsync(within(s), &Message{Topic: "wide", Partition: PartitionNumber(partition), Value: make([]byte, 1000)},
					func(_ Result, err error) { sent <- err }))
				s.must(<-sent)
			}
		}
		sendToAll()
		for node := range uint32(3) {
			s.broker.Node(node+1).Credit(100, 1024)
		}
		time.Sleep(1500 * time.Millisecond)
		began := time.Now()
		if sendToAll(); time.Since(began) > 50*time.Millisecond {
			s.Errorf("three sends took %v, want at most 50ms", time.Since(began))
		}
	})
}

func TestIdleClientSendsFewRequests(t *testing.T) {
	for brokers, perSecond := range map[string]int64{"waiting": 2, "ignoring": 8, "rejecting": 8} {
		inSilentCluster(t, true, func(s *silentCluster) {
			s.broker.IgnoreWatches = brokers == "ignoring"
			s.pipeline("consumer")()
			time.Sleep(1100 * time.Millisecond)
			var watches, pings atomic.Int64
			s.broker.SetFault(func(m proto.Message) (f fakebroker.Fault) {
				if r, ok := m.(*proto.MetadataRequest); ok && r.WatchEpoch != 0 {
					if watches.Add(1); brokers == "rejecting" {
						f.Reject = ErrShuttingDown.Errorf("injected")
					}
				} else if m.Command() == proto.CommandPing {
					pings.Add(1)
				}
				return f
			})
			time.Sleep(time.Minute)
			if n := watches.Load(); n == 0 || n > 60*perSecond || pings.Load() > 60 {
				s.Errorf("%s brokers got %d watches and %d pings in a minute, want 1 to %d and at most 60", brokers, n, pings.Load(), 60*perSecond)
			}
		})
	}
}

func TestClientOfASingleBrokerDoesNotWatch(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.consumer()
		time.Sleep(time.Second)
		before := b.broker.Requests(proto.CommandMetadata)
		time.Sleep(10 * time.Second)
		if n := b.broker.Requests(proto.CommandMetadata) - before; n > 0 {
			b.Errorf("the client sent %d METADATA requests, want none", n)
		}
	})
}
