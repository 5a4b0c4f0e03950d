package cluster

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
)

// Another caller's attempt can succeed between a caller's Current and its Want.
func TestWantKeepsAnOpenConnection(t *testing.T) {
	f := fakebroker.New(1)
	defer f.Close()
	f.Create("t", 1)
	var dials atomic.Int32
	c := newCluster(t, func(ctx context.Context, network, address string) (net.Conn, error) {
		dials.Add(1)
		return dial(ctx, network, address)
	}, f.Node(1).Address())
	if _, err := c.Topic(within(t), "t"); err != nil {
		t.Fatal(err)
	}
	link := c.Link(RoleConsume, 1)
	open, err := link.Get(within(t))
	if err != nil {
		t.Fatal(err)
	}
	dials.Store(0)
	outcome := make(chan error)
	link.Want(func(err error) { outcome <- err })
	if err := <-outcome; err != nil {
		t.Fatal(err)
	}
	if link.Current() != open {
		t.Error("the link replaced its open connection")
	}
	if n := dials.Load(); n != 0 {
		t.Errorf("the link dialed %d times, want 0", n)
	}
}

func TestAttemptKeepsAConnectionThatWasAdoptedMeanwhile(t *testing.T) {
	f := fakebroker.New(1)
	defer f.Close()
	f.Create("t", 1)
	var stallNext atomic.Bool
	stalled, resume := make(chan struct{}), make(chan struct{})
	c := newCluster(t, func(ctx context.Context, network, address string) (net.Conn, error) {
		if stallNext.Swap(false) {
			close(stalled)
			<-resume
		}
		return dial(ctx, network, address)
	}, f.Node(1).Address())
	if _, err := c.Topic(within(t), "t"); err != nil {
		t.Fatal(err)
	}
	link := c.Link(RoleProduce, 1)
	link.Current().Close()
	stallNext.Store(true)
	outcome := make(chan error, 1)
	link.Want(func(err error) { outcome <- err })
	<-stalled
	adopted, err := c.link(linkKey{role: RoleProduce, seed: f.Node(1).Address()}).Get(within(t))
	close(resume)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-outcome; err != nil {
		t.Fatal(err)
	}
	if link.Current() != adopted {
		t.Error("the link replaced its open connection")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for other := range c.conns {
		if other != adopted && other.Err() == nil {
			t.Error("the second connection is still open, want it closed")
		}
	}
}
