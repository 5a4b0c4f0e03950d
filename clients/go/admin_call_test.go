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
