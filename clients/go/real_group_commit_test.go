package pulsemq_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// TestRealBrokerGroupCommitOffset commits by hand, while more has been returned: exactly what was
// asked is committed, or the error says why not, and what comes later is committed as if nothing
// had been refused.
func TestRealBrokerGroupCommitOffset(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 20)
	a := openApp(t, client, "g", "t", pulsemq.GroupAutoCommit(0),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerPollRecords(10)))
	var all []pulsemq.Record
	for len(all) < 20 { // how many a Poll returns depends on the producer's batches
		records, err := a.Poll(within(t))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, records...)
	}
	for _, c := range []struct {
		offset, committed int64
		rejection         error
	}{{3, 3, nil}, {3, 3, nil}, {1, 3, pulsemq.ErrInvalidRequest},
		{21, 3, pulsemq.ErrOffsetOutOfRange}, {-1, 3, pulsemq.ErrInvalidRequest}, {7, 7, nil}} {
		if err := a.CommitOffset(within(t), "t", 0, c.offset); !errors.Is(err, c.rejection) {
			t.Errorf("CommitOffset(%d): %v", c.offset, err)
		}
		if at := committed(t, client, "g", 0); at != c.committed {
			t.Errorf("CommitOffset(%d) has committed %d", c.offset, at)
		}
	}
	a.AckBatch(all[:11])
	for _, record := range []*pulsemq.Record{{Topic: "t", Offset: 11}, {Topic: "t", Offset: 8}} {
		// 8 is committed with 11
		if err := a.CommitRecord(within(t), record); err != nil {
			t.Error(err)
		}
	}
	if at := committed(t, client, "g", 0); at != 12 {
		t.Errorf("CommitRecord has committed %d", at)
	}
	a.AckBatch(all)
	if err := a.Commit(within(t)); err != nil || committed(t, client, "g", 0) != 20 {
		t.Errorf("Commit has committed %d, %v", committed(t, client, "g", 0), err)
	}
	a.stop()
	if err := a.CommitRecord(within(t), &pulsemq.Record{Topic: "other"}); !errors.Is(err,
		pulsemq.ErrStaleEpoch) {
		t.Errorf("a record of somebody else's: %v", err)
	}
}

// TestRealBrokerGroupRedeliversAfterABreakFromTheLoop leaves a loop at a record. It was not processed: it comes again, to
// the next loop or the next member, unless the program has committed it.
func TestRealBrokerGroupRedeliversAfterABreakFromTheLoop(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	loop := func(a *groupApp, at string, do func(*pulsemq.Record)) (seen []string) {
		t.Helper()
		for r, err := range a.Records(within(t)) {
			if err != nil {
				t.Fatal(err)
			}
			if seen = append(seen, string(r.Value)); string(r.Value) == at {
				if do != nil {
					do(r)
				}
				break
			}
			a.Ack(r)
		}
		return seen
	}
	for mode, options := range map[string][]pulsemq.ConsumerOption{"kept": nil,
		"reused": {pulsemq.ConsumerReuse()}, "one": {pulsemq.ConsumerPollRecords(1)}} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			groupTopic(t, client, mode, 1, 8)
			a := openApp(t, client, mode, mode, pulsemq.GroupConsumerOptions(options...))
			expect := func(what string, got []string, want string) {
				t.Helper()
				if strings.Join(got, " ") != want {
					t.Errorf("%s: %v, want %s", what, got, want)
				}
			}
			expect("first", loop(a, "2", nil), "0 1 2")
			expect("again", loop(a, "3", func(r *pulsemq.Record) {
				if err := a.Commit(within(t)); err != nil {
					t.Error(err)
				}
			}), "2 3")
			expect("behind a commit", loop(a, "5", nil), "4 5")
			if err := a.CommitOffset(within(t), mode, 0, 6); err != nil { // after the loop
				t.Error(err)
			}
			expect("behind another", loop(a, "6", nil), "6")
			a.stop()
			if at := committed(t, client, mode, 0); at != 6 {
				t.Errorf("committed is %d, and record 6 was not processed", at)
			}
			b := openApp(t, client, mode, mode)
			expect("the next member", loop(b, "7", nil), "6 7")
			b.stop()
		})
	}
	t.Run("panic", func(t *testing.T) {
		t.Parallel()
		groupTopic(t, client, "panic", 1, 3)
		a := openApp(t, client, "panic", "panic")
		func() {
			defer func() { recover() }()
			loop(a, "1", func(*pulsemq.Record) { panic("not processed") })
		}()
		if got := loop(a, "2", nil); !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("after a panic: %v", got)
		}
		a.stop()
	})
}

// TestRealBrokerGroupCallbackLocks commits under a lock that GroupOnLost takes. An operator has
// removed the member: its commit is refused, and returns all the same.
func TestRealBrokerGroupCallbackLocks(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 3)
	var mu sync.Mutex
	lost := make(chan struct{})
	a := openApp(t, client, "g", "t", pulsemq.GroupAutoCommit(0), pulsemq.GroupOnLost(nil),
		pulsemq.GroupOnRebalance(pulsemq.GroupHooks{
			Lost: func(context.Context, *pulsemq.GroupConsumer, []pulsemq.GroupPartition) {
				mu.Lock()
				defer mu.Unlock()
				close(lost)
			},
		}))
	if _, err := a.Poll(within(t)); err != nil {
		t.Fatal(err)
	}
	if err := client.Admin().SeekGroup(within(t), "g", "t", map[uint32]int64{0: 1},
		true); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	if err := a.Commit(within(t)); !errors.Is(err, pulsemq.ErrStaleEpoch) {
		t.Errorf("the commit of a member that was removed: %v", err)
	}
	mu.Unlock()
	<-lost
	a.stop()
}
