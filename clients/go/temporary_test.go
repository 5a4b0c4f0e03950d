package pulsemq

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

func (b *bubble) worker(options ...QueueOption) *QueueConsumer {
	q, err := b.client.NewQueueConsumer("g", append(options, QueueTopics("t"))...)
	b.must(err)
	synctest.Wait()
	return q
}

// startPolling creates a consumer of the given kind, and returns its poll.
func (b *bubble) startPolling(kind string) func(context.Context) error {
	switch kind {
	case "pull":
		return pollOf(b.consumer().Poll)
	case "push":
		return pollOf(b.consumer(ConsumerMode(ConsumerPush)).Poll)
	case "group":
		return ackingPollOf(b.group())
	case "latest":
		return ackingPollOf(b.group(GroupStart(StartLatest())))
	}
	return pollOf(b.worker().Poll)
}

// eachPartitionRequest runs a test with each kind of consumer, while a request that it needs fails.
func eachPartitionRequest(t *testing.T, code proto.Code, test func(*bubble, proto.Command, func(context.Context) error),
	options ...ClientOption) {
	for kind, commands := range map[string][]proto.Command{
		"pull":   {proto.CommandFetch},
		"push":   {proto.CommandSubscribe},
		"group":  {proto.CommandFetch, proto.CommandFetchOffsets, proto.CommandListOffsets},
		"latest": {proto.CommandListOffsets},
		"worker": {proto.CommandLease},
	} {
		for _, command := range commands {
			t.Run(kind+"/"+command.String(), func(t *testing.T) {
				inBubble(t, 1, func(b *bubble) {
					b.reject(code, command)
					poll := b.startPolling(kind)
					b.send(0, 1, 10)
					test(b, command, poll)
				}, options...)
			})
		}
	}
}

func TestAPartitionResumesAfterATemporaryError(t *testing.T) {
	eachPartitionRequest(t, ErrNotAllowed, func(b *bubble, command proto.Command, poll func(context.Context) error) {
		err := poll(within(b))
		if e, ok := errors.AsType[*PartitionError](err); !ok || !e.Stopped || !e.Temporary() || strings.Contains(e.Error(), "Seek") {
			b.Fatalf("got %v, want a partition that is stopped temporarily", err)
		}
		b.wantNothing(poll)
		if n := b.broker.Requests(command); n > 7 {
			b.Errorf("sent %d requests, want a backoff", n)
		}
		b.heal()
		b.must(poll(within(b)))
		b.wantLoggedOnce("consuming failed", "consuming resumed")
	})
}

func TestRetriesAreOnlyLogged(t *testing.T) {
	for _, code := range []proto.Code{ErrUnauthenticated, ErrOverloaded} {
		t.Run(code.String(), func(t *testing.T) {
			eachPartitionRequest(t, code, func(b *bubble, _ proto.Command, poll func(context.Context) error) {
				b.wantNothing(poll)
				b.heal()
				b.must(poll(within(b)))
				b.wantLoggedOnce("consuming failed", "consuming resumed")
			}, ClientToken(func(context.Context) (string, error) { return "late", nil }), ClientAllowPlaintextToken())
		})
	}
}

func TestAPermanentErrorLeavesNoMemberBehind(t *testing.T) {
	eachPartitionRequest(t, ErrInvalidRequest, func(b *bubble, _ proto.Command, poll func(context.Context) error) {
		err := poll(within(b))
		if e, ok := errors.AsType[*PartitionError](err); !ok || !e.Stopped || e.Temporary() {
			b.Fatalf("got %v, want a partition that is stopped permanently", err)
		}
		if b.broker.Requests(proto.CommandJoinGroup) > 0 {
			if err := poll(within(b)); !errors.Is(err, ErrInvalidRequest) || loopContinues(err) {
				b.Errorf("got %v, want an error that ends a loop", err)
			}
		}
		synctest.Wait()
		if members := b.broker.Members("g"); len(members) > 0 {
			b.Errorf("the group still has the members %v", members)
		}
		b.wantLoggedOnce("a partition has stopped")
	})
}

func TestAMemberRejoinsAfterATemporaryError(t *testing.T) {
	for _, kind := range []string{"group", "worker"} {
		t.Run(kind, func(t *testing.T) {
			inBubble(t, 1, func(b *bubble) {
				poll := b.startPolling(kind)
				b.reject(ErrNotAllowed, proto.CommandHeartbeat, proto.CommandJoinGroup)
				if err := poll(within(b)); !errors.Is(err, ErrNotAllowed) {
					b.Fatalf("got %v, want the heartbeat's error", err)
				}
				b.wantNothing(poll)
				b.wantNothing(poll) // beyond the session timeout
				b.heal()
				b.send(0, 1, 10)
				b.must(poll(within(b)))
				b.wantNothing(poll)
				b.wantLoggedOnce("group membership failed", "group membership resumed")
			})
		})
	}
}

func TestAWorkersHandleOutlastsATemporaryError(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		q, result := b.worker(), make(chan error, 1)
		b.reject(ErrNotAllowed, proto.CommandHeartbeat)
		go func() { result <- q.Handle(b.Context(), func(context.Context, *QueueMessage) error { return nil }) }()
		time.Sleep(20 * time.Second)
		b.heal()
		b.send(0, 1, 10)
		time.Sleep(15 * time.Second)
		b.must(errors.Join(q.Close(within(b)), <-result))
		if acks := b.broker.Settled(proto.SettlementAck); acks != 1 {
			b.Errorf("got %d acks after the fault, want 1", acks)
		}
		b.wantLoggedOnce("group membership failed")
	})
}

func TestADeniedProducerIDFailsTheWaitingMessagesAtOnce(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		p, err := b.client.NewProducer()
		b.must(err)
		send := func() error {
			b.must(p.SendAsync(within(b), &Message{Topic: "t"}, nil))
			return p.Flush(b.Context())
		}
		b.reject(ErrNotAllowed, proto.CommandInitProducer)
		if err := send(); !errors.Is(err, ErrNotAllowed) || errors.Is(err, ErrDeliveryTimeout) || errors.Is(err, ErrMaybeStored) {
			b.Errorf("got %v, want only NOT_ALLOWED", err)
		}
		b.heal()
		b.must(send())
	})
}

func TestStopAtEndDoesNotWaitForAFaultToEnd(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		b.reject(ErrNotAllowed, proto.CommandFetch)
		k := b.consumer(ConsumerStopAtEnd())
		for _, want := range []error{ErrNotAllowed, ErrEndOfLog} {
			_, err := k.Poll(within(b))
			if !errors.Is(err, want) {
				b.Fatalf("got %v, want %v", err, want)
			}
			if e, ok := errors.AsType[*PartitionError](err); ok && e.Temporary() {
				b.Errorf("%v is temporary, but the partition won't resume", e)
			}
		}
	})
}

func TestAFailedLookupDoesNotMakeAGroupReadOldMessages(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.reject(ErrNotAllowed, proto.CommandMetadata)
		known, _ := b.client.lookAround(within(b), "g", &memberConfig{topics: []string{"t"}}, true)
		if known.isNew(partKey{"t", 0}, TopicID{1}) {
			b.Error("the topic counts as new, so StartLatest would read all of it")
		}
	})
}

func TestATokenFunctionThatHangsIsAbandoned(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := conn.Interruptible("token", func(context.Context) (string, error) {
		cancel()
		<-t.Context().Done()
		return "", nil
	})(ctx)
	if err == nil || !strings.Contains(err.Error(), "token function") {
		t.Errorf("got %v, want an error that names the token function", err)
	}
}

func TestShortTimeoutsKeepTheWorkersConnectionOpen(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		producer(b, b.client, ProducerDeliveryTimeout(10*time.Second))
		b.worker(QueueSessionTimeout(10 * time.Second))
		leasing := b.client.cluster.Link(cluster.RoleConsume, 1).Current()
		producing := b.client.cluster.Link(cluster.RoleProduce, 1).Current()
		stallEnd := time.Now().Add(7 * time.Second)
		b.broker.SetFault(func(proto.Message) fakebroker.Fault { return fakebroker.Fault{Delay: time.Until(stallEnd)} })
		time.Sleep(time.Until(stallEnd) + time.Second)
		if leasing.Err() != nil || producing.Err() == nil {
			b.Errorf("the worker's connection has %v, and the producer's %v; want only the latter closed", leasing.Err(), producing.Err())
		}
	})
}

func TestGroupRetriesATakeoverWithoutResults(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		b.reject(ErrOffsetOutOfRange, proto.CommandFetchOffsets)
		poll := b.startPolling("group")
		if err := poll(within(b)); !errors.Is(err, ErrInternal) {
			b.Fatalf("got %v, want an internal error", err)
		}
		b.heal()
		b.must(poll(within(b)))
	})
}

func TestRepeatedSequenceErrorsBackOff(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		rejection := ErrOutOfOrderSequence.Errorf("injected")
		reject(b.broker, proto.CommandProduce, rejection, rejection, rejection)
		began := time.Now()
		// Send pools its channels, which must not leave the bubble.
		p, result := producer(b, b.client, ProducerRetry(time.Second, time.Second)), make(chan error, 1)
		b.must(p.SendAsync(within(b), &Message{Topic: "t"}, func(_ Result, err error) { result <- err }))
		err := <-result
		if waited := time.Since(began); err != nil || waited < time.Second {
			b.Errorf("got %v after %v on the simulated clock, want success after two backoffs", err, waited)
		}
	})
}

func TestGroupTakesOverAFencedPartitionThatStaysAssigned(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		b.reject(ErrStaleEpoch, proto.CommandFetchOffsets)
		poll := b.startPolling("group")
		b.wantNothing(poll)
		b.heal()
		b.must(poll(within(b)))
	})
}

func TestAnApplicationCanConstructAPartitionError(t *testing.T) {
	for cause, want := range map[error]bool{ErrNotAllowed: true, ErrOffsetOutOfRange: false, ErrNoOffset: false} {
		e := &PartitionError{"t", 0, cause, true, 0, 0} // an unkeyed literal must keep compiling
		if e.Temporary() != want {
			t.Errorf("%v: Temporary returned %t, want %t", e, e.Temporary(), want)
		}
	}
}
