package pulsemq

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAChangeAvoidsAConnectionThatIsAlreadyDead(t *testing.T) {
	c := fake(t, 1)
	admin := connect(t, c).Admin()
	var dropped atomic.Bool
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		background := m.Command() == proto.CommandMetadata
		return fakebroker.Fault{DropBefore: !background && !dropped.Swap(true)}
	})
	if _, err := admin.CreateTopic(within(t), TopicSpec{Name: "t"}); err != nil || !dropped.Load() {
		t.Errorf("got %v (connection dropped: %v), want success over a new connection", err, dropped.Load())
	}
}

func TestAChangeThatMayHaveTakenEffectIsNotRepeated(t *testing.T) {
	c := fake(t, 1)
	admin := connect(t, c).Admin()
	var sent atomic.Int32
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		return fakebroker.Fault{DropAfter: m.Command() == proto.CommandCreateTopic && sent.Add(1) == 1}
	})
	if _, err := admin.CreateTopic(within(t), TopicSpec{Name: "t"}); !errors.Is(err, ErrDisconnected) || sent.Load() != 1 {
		t.Errorf("got %v after %d requests, want a lost connection after 1", err, sent.Load())
	}
}

// A node whose disk hangs rejects changes, but still lists the other nodes.
func TestAFirstChangeIsRepeatedIfItsSeedRejectsIt(t *testing.T) {
	c := fake(t, 3)
	admin := connect(t, c).Admin()
	var sent atomic.Int32
	c.SetFault(func(m proto.Message) (fault fakebroker.Fault) {
		if m.Command() == proto.CommandCreateTopic && sent.Add(1) == 1 {
			fault.Reject = ErrShuttingDown.Errorf("try another node")
		}
		return fault
	})
	if _, err := admin.CreateTopic(within(t), TopicSpec{Name: "t"}); err != nil || sent.Load() != 2 {
		t.Errorf("got %v after %d requests, want success after 2", err, sent.Load())
	}
}

// A broker that is about to exit rejects METADATA too, so only the list of seeds shows that there are others.
func TestAFirstCallOutlastsASeedThatIsStopping(t *testing.T) {
	c := fake(t, 3)
	admin, ctx := connect(t, c).Admin(), within(t)
	var exited atomic.Bool
	attempts, done := make(chan struct{}, 3), make(chan error, 1)
	c.SetFault(func(m proto.Message) (fault fakebroker.Fault) {
		if !exited.Load() && m.Command() != proto.CommandPing && m.Command() != proto.CommandHello {
			fault.Reject = ErrShuttingDown.Errorf("the broker is shutting down")
		}
		if m.Command() == proto.CommandCreateTopic {
			select {
			case attempts <- struct{}{}:
			default:
			}
		}
		return fault
	})
	go func() {
		_, err := admin.CreateTopic(ctx, TopicSpec{Name: "t", ValidateOnly: true}) // the exit may interrupt an attempt
		done <- err
	}()
	for range cap(attempts) {
		select {
		case <-attempts:
		case err := <-done:
			t.Fatalf("got %v while the seed was stopping, want further attempts", err)
		}
	}
	for id := uint32(1); id <= 3; id++ {
		if c.Node(id).Sessions() > 0 {
			c.Node(id).Stop()
			break
		}
	}
	exited.Store(true)
	if err := <-done; err != nil {
		t.Errorf("got %v, want success at another seed", err)
	}
}

func TestAValidationIsRepeatedAfterALostConnection(t *testing.T) {
	c := fake(t, 1)
	admin := connect(t, c).Admin()
	var sent atomic.Int32
	c.SetFault(func(m proto.Message) fakebroker.Fault {
		return fakebroker.Fault{DropAfter: m.Command() == proto.CommandCreateTopic && sent.Add(1) == 1}
	})
	if _, err := admin.CreateTopic(within(t), TopicSpec{Name: "t", ValidateOnly: true}); err != nil || sent.Load() != 2 {
		t.Errorf("got %v after %d requests, want success after 2", err, sent.Load())
	}
}
