package pulsemq

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// withDeadLeader returns a cluster in which the leader of partition 1 of topic t is down.
func withDeadLeader(t *testing.T, replicated bool) (*fakebroker.Cluster, *Admin) {
	c := fake(t, 3)
	c.Create("t", 3)
	if replicated {
		c.Replicate()
	}
	c.Node(2).Stop()
	return c, connect(t, c).Admin()
}

func TestAdminWaitsForSlowElection(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Admin) error{
		"AwaitLeaders": func(ctx context.Context, a *Admin) error {
			d, err := a.AwaitLeaders(ctx, "t")
			if err == nil && d.Partitions[1].Leader != 3 {
				return errors.New("partition 1 does not have its new leader")
			}
			return err
		},
		"VerifyTopic": func(ctx context.Context, a *Admin) error {
			all, err := a.VerifyTopic(ctx, "t")
			for _, v := range all {
				err = errors.Join(err, v.Err)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, a := withDeadLeader(t, true)
			// The election starts with the first request, and takes longer than DescribeTopic waits.
			elect := sync.OnceFunc(func() {
				time.AfterFunc(electionWait*3/2, func() { c.MoveLeader("t", 1, 3) })
			})
			c.SetFault(func(proto.Message) fakebroker.Fault {
				elect()
				return fakebroker.Fault{}
			})
			if err := call(within(t), a); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAwaitLeadersIgnoresOtherPartitions(t *testing.T) {
	_, a := withDeadLeader(t, true)
	if d, err := a.AwaitLeaders(within(t), "t", 0, 2, 7); err != nil || d.Partitions[1].Err == nil {
		t.Errorf("got %+v, %v; want an error in partition 1 only", d, err)
	}
}

func TestAwaitLeadersDoesNotWaitForAnOnlyReplica(t *testing.T) {
	_, a := withDeadLeader(t, false)
	ctx := within(t)
	if _, err := a.AwaitLeaders(ctx, "t"); !errors.Is(err, ErrUnreachable) || ctx.Err() != nil {
		t.Errorf("got %v; want ErrUnreachable before the deadline", err)
	}
}

func TestAwaitLeadersWaitsForAnOnlyReplicaThatIsStarting(t *testing.T) {
	c := fake(t, 3)
	c.Create("t", 3)
	c.Partition("t", 1, func(l *fakebroker.Log) { l.Starting = true })
	c.SetFault(func(proto.Message) fakebroker.Fault {
		// An attempt sends at most three requests, so the first attempt fails.
		if c.Requests(proto.CommandDescribeTopic) > 6 {
			c.Partition("t", 1, func(l *fakebroker.Log) { l.Starting = false })
		}
		return fakebroker.Fault{}
	})
	if d, err := connect(t, c).Admin().AwaitLeaders(within(t), "t"); err != nil || d.Partitions[1].Leader != 2 {
		t.Errorf("got %+v, %v; want node 2 as the leader of partition 1", d, err)
	}
}

func TestAwaitLeadersReportsWhyItWaited(t *testing.T) {
	c, a := withDeadLeader(t, true)
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		// An attempt sends at most three requests, so the first attempt is complete.
		if c.Requests(proto.CommandDescribeTopic) > 6 {
			cancel()
			return fakebroker.Fault{Silent: true}
		}
		return fakebroker.Fault{}
	})
	if _, err := a.AwaitLeaders(ctx, "t"); !errors.Is(err, ErrUnreachable) ||
		!errors.Is(err, context.Canceled) {
		t.Errorf("got %v; want both ErrUnreachable and the context's error", err)
	}
}
