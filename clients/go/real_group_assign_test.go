package pulsemq_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// TestRealBrokerGroupSeeksAndPausesInTheAssignCallback seeks and pauses partitions in the callback that tells of
// them: it holds before the first record.
func TestRealBrokerGroupSeeksAndPausesInTheAssignCallback(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 2, 20)
	for name, option := range map[string]pulsemq.GroupOption{
		"earliest": pulsemq.GroupStart(pulsemq.StartEarliest()),
		"latest":   pulsemq.GroupStart(pulsemq.StartLatest()),
		"none":     pulsemq.GroupStartNone(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := openApp(t, client, name, "t", option, pulsemq.GroupOnRebalance(pulsemq.GroupHooks{
				Assigned: func(ctx context.Context, g *pulsemq.GroupConsumer,
					partitions []pulsemq.GroupPartition) {
					for _, p := range partitions {
						if err := g.Seek(ctx, p.Topic, p.Partition,
							pulsemq.StartOffset(7)); err != nil {
							t.Error(err)
						}
					}
					if err := g.Pause("t", 1); err != nil {
						t.Error(err)
					}
				},
			})).run(nil)
			a.sees("14 16 18") // of partition 0
			if _, err := a.WaitAssigned(within(t)); err != nil {
				t.Fatal(err)
			}
			if positions := a.Positions(); !positions[1].Paused || positions[1].Position != 7 {
				t.Errorf("the other one is at %+v", positions[1])
			}
			if err := a.Resume("t", 1); err != nil {
				t.Fatal(err)
			}
			a.sees("14 16 18 15 17 19")
			a.stop()
			if reported := a.errors(); len(reported) != 0 {
				t.Errorf("told: %v", reported)
			}
		})
	}
}

// TestRealBrokerGroupAtLatestReadsAddedPartitions has a group that begins at the latest record get partitions and
// topics while it reads: everything that is sent there comes, also what is sent before the group
// has heard of them.
func TestRealBrokerGroupAtLatestReadsAddedPartitions(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	client := connect(t, b)
	groupTopic(t, client, "grows.a", 1, 5)
	latest := pulsemq.GroupStart(pulsemq.StartLatest())
	a := openApp(t, client, "g", "grows.named", pulsemq.GroupPattern(`grows\..*`), latest,
		findsNewTopics).run(nil)
	if _, err := a.WaitAssigned(within(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Admin().AlterTopic(within(t), "grows.a",
		pulsemq.TopicChange{Partitions: 2, AllowDataLoss: true}); err != nil {
		t.Fatal(err)
	}
	// What a new partition takes is sent by a client that knows it.
	sendNumbers(t, connect(t, b), "grows.a", 2, 6, 10)
	groupTopic(t, client, "grows.b", 1, 3)
	groupTopic(t, client, "grows.named", 1, 4)
	processtest.Eventually(t, func() bool { return len(a.values()) == 4+3+4 })
	a.stop()
	if n := len(a.values()); n != 4+3+4 {
		t.Errorf("%d records were read: what was there before is none of the group's", n)
	}
}

// TestRealBrokerGroupStopAtEnd reads what the group has not read yet, and ends, as a job does each
// night. Members share the work, and each ends.
func TestRealBrokerGroupStopAtEnd(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 3, 30)
	for night := range 3 { // nothing has come before the last one
		want := map[int]int{0: 30, 1: 6}[night]
		if night == 1 {
			sendNumbers(t, client, "t", 3, 30, 36)
		}
		var members sync.WaitGroup
		apps := make([]*groupApp, 2)
		for i := range apps {
			a := openApp(t, client, "nightly", "t",
				pulsemq.GroupConsumerOptions(pulsemq.ConsumerStopAtEnd()))
			apps[i] = a
			members.Go(func() {
				a.run(nil)
				a.loop.Wait()
				if err := a.Close(within(t)); err != nil {
					t.Error(err)
				}
			})
		}
		members.Wait()
		if n := len(apps[0].values()) + len(apps[1].values()); n != want {
			t.Errorf("night %d: %d records were read, want %d", night, n, want)
		}
	}
}

// TestRealBrokerGroupResumesAfterItsOffsetsExpire has a program that ends at every error, and is started again. It was
// down for longer than records are kept, and is told so once.
func TestRealBrokerGroupResumesAfterItsOffsetsExpire(t *testing.T) {
	t.Parallel()
	client := connect(t, processtest.Start(t))
	for name, every := range map[string]pulsemq.GroupOption{"automatic": pulsemq.GroupConsumerOptions(),
		"manual": pulsemq.GroupAutoCommit(0)} {
		groupTopic(t, client, name, 1, 10)
		if err := client.Admin().SeekGroup(within(t), name, name, map[uint32]int64{0: 3},
			false); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Admin().DeleteRecords(within(t), name, 0, 6); err != nil {
			t.Fatal(err)
		}
		a := openApp(t, client, name, name, every)
		_, err := a.Poll(within(t))
		var reported *pulsemq.PartitionError
		if !errors.As(err, &reported) || reported.Stopped || reported.Next != 6 {
			t.Fatalf("told: %v", err)
		}
		if at := committed(t, client, name, 0); at != 6 {
			// before it was told: the program may end without a word
			t.Errorf("committed is %d", at)
		}
		a.stop()
		again := openApp(t, client, name, name, every)
		if records, err := again.Poll(within(t)); err != nil || records[0].Offset != 6 {
			t.Errorf("started again: %v, %v", records, err)
		}
		again.stop()
	}
}

// TestRealBrokerGroupAbsentTopic names a topic that does not exist: the program's author is warned,
// and the error of waiting for partitions says it, too.
func TestRealBrokerGroupAbsentTopic(t *testing.T) {
	t.Parallel()
	var log lines
	client, err := pulsemq.Connect(within(t), processtest.Start(t).Clients,
		pulsemq.ClientLogger(slog.New(slog.NewTextHandler(&log, nil))))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	a := openApp(t, client, "g", "ordres", findsNewTopics)
	processtest.Eventually(t, func() bool { return strings.Contains(log.String(), "level=WARN") })
	if !strings.Contains(log.String(), "ordres") {
		t.Errorf("the log says %s", log.String())
	}
	processtest.Eventually(t, func() error { // the consumer logs the topic before it records it
		_, err = a.WaitAssigned(ended())
		if !errors.Is(err, context.Canceled) {
			return fmt.Errorf("waiting for partitions returns %v", err)
		}
		return processtest.Want(strings.Contains(err.Error(), "ordres"), "the error doesn't name the topic: %v", err)
	})
	pattern := openApp(t, client, "p", "ordres", pulsemq.GroupPattern(`ordres\..*`))
	processtest.Eventually(t, func() bool { return strings.Contains(log.String(), "pattern=") })
	pattern.stop()
	groupTopic(t, client, "ordres", 1, 1)
	if positions, err := a.WaitAssigned(within(t)); err != nil || len(positions) != 1 {
		t.Errorf("once it exists: %v, %v", positions, err)
	}
	a.stop()
}

// lines is a log that is read while it is written.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
