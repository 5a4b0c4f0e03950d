package pulsemq

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func TestRefusedSubscriptionsBackOffAndLeaveNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, seconds = 20, 60
		c := fakebroker.NewPiped()
		t.Cleanup(c.Close)
		c.Create("t", partitions)
		c.SetFault(func(m proto.Message) (f fakebroker.Fault) {
			if m.Command() == proto.CommandSubscribe {
				f.Reject = ErrOverloaded.Errorf("injected")
			}
			return f
		})
		k := consumer(t, connect(t, c, ClientDial(c.Node(1).DialPipe)), ConsumerRetry(20*time.Millisecond, time.Second))
		if err := k.AssignTopic(t.Context(), "t", StartEarliest()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		goroutines, fetches := runtime.NumGoroutine(), c.Requests(proto.CommandFetch)
		time.Sleep(seconds * time.Second)
		if n := c.Requests(proto.CommandFetch) - fetches; n == 0 || n > 2*partitions*seconds {
			t.Errorf("sent %d fetches, want one or two a second for each partition", n)
		}
		if n := runtime.NumGoroutine() - goroutines; n >= partitions {
			t.Errorf("%d goroutines were left behind", n)
		}
		store(c, "t", 7, 1, CompressionNone, "late")
		if got, errs := read(t, k, 1); len(errs) > 0 || got[0] != "late" {
			t.Errorf("read %v with the errors %v, want the message", got, errs)
		}
	})
}

func TestIdleConsumerFindsANewPartitionWithinTheMetadataAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fakebroker.NewPiped()
		t.Cleanup(c.Close)
		c.Create("t", 1)
		client := connect(t, c, ClientDial(c.Node(1).DialPipe))
		k := consumer(t, client)
		time.Sleep(time.Second) // so that the metadata is not quite due at the consumer's first refresh
		if err := k.AssignTopic(t.Context(), "t", StartEarliest()); err != nil {
			t.Fatal(err)
		}
		c.Grow("t", 2)
		time.Sleep(client.config.metadataAge)
		if got := k.Positions(); len(got) != 2 {
			t.Errorf("the consumer reads %v, want two partitions", got)
		}
	})
}
