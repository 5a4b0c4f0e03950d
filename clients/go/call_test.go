package pulsemq

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

func TestWhichFailuresACallRetries(t *testing.T) {
	const enough = 5
	leader := leaderOf(partKey{"t", 0})
	usual := func(to target) call { return call{to: to, within: time.Minute, idempotent: true} }
	change := call{to: anyBroker(), within: time.Minute}
	patient := call{to: leader, within: time.Minute, idempotent: true, patience: txBackoff}
	for name, c := range map[string]struct {
		call              call
		err               error
		single, inCluster int // attempts
	}{
		"no leader":        {usual(leader), ErrPartitionUnavailable, 1, enough},
		"another leader":   {usual(leader), ErrNotLeader, 2, enough},
		"recreated topic":  {usual(leader), ErrUnknownTopic, 2, 2},
		"lost leader":      {usual(leader), ErrDisconnected, 2, enough},
		"overload":         {usual(leader), ErrOverloaded, 1, 1},
		"patient overload": {patient, ErrOverloaded, enough, enough},
		"patient denial":   {patient, ErrNotAllowed, 1, 1},
		"one attempt":      {call{to: leader, idempotent: true}, ErrDisconnected, 1, 1},
		"lost node":        {usual(brokerWithID(1)), ErrDisconnected, 2, 2},
		"lost read":        {usual(anyBroker()), ErrDisconnected, 2, enough},
		"lost change":      {change, ErrDisconnected, 1, 1},
		"late change":      {change, ErrTimedOut, 1, 1},
		"declined change":  {change, ErrShuttingDown, 1, enough},
	} {
		check := func(b *bubble, want int) {
			_, err := b.client.cluster.Topic(within(b), "t")
			b.must(err)
			attempts := 0
			err = b.client.do(within(b), c.call, func(*conn.Conn, *cluster.Topic) error {
				if attempts++; attempts == enough {
					return nil
				}
				return c.err
			})
			if attempts != want || want < enough && !errors.Is(err, c.err) {
				b.Errorf("%s, in a cluster: %v: got %d attempts and %v, want %d", name, b.client.cluster.Several(), attempts, err, want)
			}
		}
		inBubble(t, 1, func(b *bubble) { check(b, c.single) })
		inSilentCluster(t, true, func(s *silentCluster) { check(s.bubble, c.inCluster) })
	}
}

func TestCallFollowsOnlyAHintAboutItsOwnPartition(t *testing.T) {
	for want, to := range map[uint32]target{3: leaderOf(partKey{"t", 0}), 1: eachLeader("t")} {
		inSilentCluster(t, true, func(s *silentCluster) {
			_, err := s.client.cluster.Topic(within(s), "t")
			s.must(err)
			rejection := error(&proto.Error{Code: ErrNotLeader, Leader: &proto.LeaderHint{NodeID: 3, LeaderEpoch: 9}})
			s.must(s.client.do(within(s), s.client.usualCall(to), func(*conn.Conn, *cluster.Topic) (err error) {
				err, rejection = rejection, nil
				return err
			}))
			if got := s.client.cachedLeader(partKey{"t", 0}).Leader; got != want {
				s.Errorf("the cached leader is %d, want %d", got, want)
			}
		})
	}
}

func TestCallThatRunsOutOfTimeReportsWhy(t *testing.T) {
	inSilentCluster(t, true, func(s *silentCluster) {
		s.broker.MoveLeader("t", 0, 0)
		ctx, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		_, err := s.client.Admin().DeleteRecords(ctx, "t", 0, 0)
		if !errors.Is(err, ErrPartitionUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("got %v, want the missing leader and the deadline", err)
		}
	})
}

func TestCallToALeaderWaitsForASingleBrokerToRestart(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		var down atomic.Bool
		admin := connect(b.T, b.broker, ClientDial(func(ctx context.Context, network, address string) (net.Conn, error) {
			if down.Load() {
				return nil, syscall.ECONNREFUSED
			}
			return b.broker.Node(1).DialPipe(ctx, network, address)
		})).Admin()
		_, err := admin.DeleteRecords(within(b), "t", 0, 0) // caches the topic
		b.must(err)

		down.Store(true)
		b.broker.Node(1).DropAll()
		synctest.Wait()
		time.AfterFunc(10*time.Second, func() { down.Store(false) })
		_, err = admin.DeleteRecords(within(b), "t", 0, 0)
		b.must(err)
	})
}

func TestFindJobWaitsOnlyForAnOverloadedBroker(t *testing.T) {
	for code, waits := range map[proto.Code]bool{ErrOverloaded: true, ErrStorageError: false, ErrPartitionUnavailable: false} {
		inBubble(t, 1, func(b *bubble) {
			b.reject(code, proto.CommandFindJob)
			began := time.Now()
			_, err := b.client.Admin().FindJob(b.Context(), JobQuery{Topic: "t"})
			if took := time.Since(began); !errors.Is(err, code) || waits != (took > time.Second) {
				b.Errorf("got %v after %v, want %v (after a wait: %v)", err, took, code, waits)
			}
		})
	}
}
