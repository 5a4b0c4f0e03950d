package pulsemq

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
)

// The partition is lost as soon as Commit has marked its records as processed and released the lock.
// Commit must still send their offset or report the loss. The broker does not have the topic, so
// both are errors.
func TestCommitFailsIfThePartitionIsLostAsItBegins(t *testing.T) {
	key, part := partKey{"t", 0}, &groupPart{}
	g := &GroupConsumer{client: connect(t, fake(t, 1)), group: "g", atHand: newAtHand(),
		owned: map[partKey]*groupPart{key: part}}
	part.deliver(&taken{records: []Record{{Offset: 2}}, through: 3}, 0, 1, 0)
	g.atHand.last = lastRead{part, 2, 3}

	// A sync.Mutex is granted in order of arrival once its waiters have waited for a millisecond.
	// These goroutines keep it that busy, so one of them runs whenever Commit releases it.
	var rivals sync.WaitGroup
	var turns atomic.Int64
	var done atomic.Bool
	defer rivals.Wait()
	defer done.Store(true)
	for range 3 {
		rivals.Go(func() {
			for ; !done.Load(); turns.Add(1) {
				g.mu.Lock()
				if part.processed == 3 {
					delete(g.owned, key)
				}
				time.Sleep(2 * time.Millisecond)
				g.mu.Unlock()
			}
		})
	}
	until(t, "the lock is contended", func() bool { return turns.Load() > 5 })
	if g.Commit(within(t)) == nil {
		t.Error("Commit returned success, but committed nothing")
	}
}

func TestCommitWaitsOnlyOnceForAnOfflinePartition(t *testing.T) {
	t.Run("stopped", func(t *testing.T) { commitWhileOffline(t, (*fakebroker.Node).Stop) })
	t.Run("frozen", func(t *testing.T) { commitWhileOffline(t, (*fakebroker.Node).Stall) })
}

func commitWhileOffline(t *testing.T, fail func(*fakebroker.Node)) {
	c := replicatedFake(t)
	fail(c.Node(1))
	g := &GroupConsumer{client: connect(t, c, ClientRequestTimeout(time.Hour), ClientDialTimeout(time.Hour)), group: "g", atHand: newAtHand(),
		owned: map[partKey]*groupPart{{"t", 0}: {processed: 3}}}
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if g.Commit(short) == nil {
		t.Fatal("Commit succeeded without a leader")
	}
	g.owned[partKey{"t", 1}] = &groupPart{processed: 3}
	if ctx := within(t); g.Commit(ctx) == nil || ctx.Err() != nil {
		t.Error("the second Commit must report the offline partition without waiting for it")
	}
}
