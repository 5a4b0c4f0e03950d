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
	admin := connect(t, c).Admin()
	var sent atomic.Int32
	c.SetFault(func(m proto.Message) (fault fakebroker.Fault) {
		creates := m.Command() == proto.CommandCreateTopic
		if creates && sent.Add(1) <= 3 || m.Command() == proto.CommandMetadata && sent.Load() <= 3 {
			fault.Reject = ErrShuttingDown.Errorf("the broker is shutting down")
		}
		return fault
	})
	if _, err := admin.CreateTopic(within(t), TopicSpec{Name: "t"}); err != nil {
		t.Errorf("got %v after %d requests, want success", err, sent.Load())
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
