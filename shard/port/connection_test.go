package port

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/netio/netiotest"
	"github.com/pulsemq/pulsemq/ring/mail"
)

type testFetch struct {
	link     FetchLink
	client   *Connection
	canceled bool
}

func (f *testFetch) ReadLater() {}

func (f *testFetch) Cancel() {
	f.canceled = true
	f.client.RemoveFetch(&f.link)
}

func newConnectionShard() *Shard {
	return &Shard{connections: map[connectionKey]*Connection{}, freeLists: make([]any, pools)}
}

func TestDisconnectCancelsOnlyPendingFetches(t *testing.T) {
	s, fetches := newConnectionShard(), make([]testFetch, 6)
	c := s.Connection(&mail.Request{})
	for i := range fetches {
		fetches[i].client = c
		c.AddFetch(&fetches[i], &fetches[i].link)
	}
	removed := []int{0, 3, 5}
	for _, i := range removed {
		c.RemoveFetch(&fetches[i].link)
	}
	if s.Disconnect(&mail.Request{}); s.ConnectionCount() != 0 {
		t.Error("the connection still has state, want none")
	}
	for i := range fetches {
		if got, want := fetches[i].canceled, !slices.Contains(removed, i); got != want {
			t.Errorf("fetch %d is canceled: %v, want %v", i, got, want)
		}
	}
}

func TestSubscribedConnectionKeepsNoMemoryAfterABurstOfFetches(t *testing.T) {
	const connections = 100
	s := newConnectionShard()
	usage := netiotest.Measure(func() {
		for slot := range uint32(connections) {
			c := s.Connection(&mail.Request{Conn: mail.ConnRef{Slot: slot}})
			c.subscriptions = append(c.subscriptions, nil)
			s.ReserveMemory(c, 1)
			fetches := make([]testFetch, 1024)
			for i := range fetches {
				c.AddFetch(&fetches[i], &fetches[i].link)
				s.WaitForConnection(c, &fetches[i])
			}
			for i := range fetches {
				c.RemoveFetch(&fetches[i].link)
			}
			s.ReleaseMemory(c, 1)
		}
	})
	if got := usage.Retained / connections; got > 1<<10 {
		t.Errorf("a connection keeps %d bytes, want at most 1 KiB", got)
	}
}
