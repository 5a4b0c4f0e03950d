package pulsemq

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestAStartThatCannotBeStoredIsRetriedAndFailsTheClose(t *testing.T) {
	c := fake(t, 1)
	c.Create("t", 1)
	var attempts atomic.Int32
	c.SetFault(func(m proto.Message) (f fakebroker.Fault) {
		if _, ok := m.(*proto.CommitOffsetRequest); ok {
			attempts.Add(1)
			f.Reject = ErrNotAllowed.Errorf("injected")
		}
		return f
	})
	g, err := connect(t, c).NewGroupConsumer("g", GroupTopics("t"), GroupStart(StartLatest()), GroupAutoCommit(0))
	if err != nil {
		t.Fatal(err)
	}
	until(t, "the start is committed again", func() bool { return attempts.Load() > 1 })
	if err := g.Close(within(t)); !errors.Is(err, ErrNotAllowed) {
		t.Errorf("Close returned %v, want the commit's error", err)
	}
}
