package pulsemq_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The broker sends a large response in several frames. If the next batch exceeds the fetch size, the
// last frame is empty, which must not be taken for the end of the partition.
func TestRealBrokerStopAtEndWithLargeFetches(t *testing.T) {
	t.Parallel()
	const count = 5
	client := connect(t, processtest.Start(t))
	groupTopic(t, client, "t", 1, 0)
	p, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	for range count {
		if _, err := p.Send(within(t), &pulsemq.Message{Topic: "t", Value: make([]byte, 700<<10)}); err != nil {
			t.Fatal(err)
		}
	}
	k, err := client.NewConsumer(pulsemq.ConsumerMode(pulsemq.ConsumerPull), pulsemq.ConsumerStopAtEnd(),
		pulsemq.ConsumerFetchBytes(2<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.AssignTopic(within(t), "t", pulsemq.StartEarliest()); err != nil {
		t.Fatal(err)
	}
	got := 0
	for _, err := range k.Records(within(t)) {
		if got++; err != nil {
			t.Fatal(err)
		}
	}
	if got != count {
		t.Errorf("the consumer stopped after %d of %d records", got, count)
	}
}

type poller interface {
	Poll(context.Context) ([]pulsemq.Record, error)
}

// readersToTheEnd returns a consumer in each mode and a group's consumer, whose ends are already set.
func (x *txTest) readersToTheEnd(topic string, from pulsemq.Start) (readers []poller) {
	for _, mode := range []pulsemq.ConsumerModeKind{pulsemq.ConsumerPull, pulsemq.ConsumerPush} {
		k, err := x.observer.NewConsumer(pulsemq.ConsumerMode(mode), pulsemq.ConsumerStopAtEnd())
		x.must(err)
		x.must(k.AssignTopic(x.ctx, topic, from))
		readers = append(readers, k)
	}
	g, err := x.observer.NewGroupConsumer(rand.Text(), pulsemq.GroupTopics(topic), pulsemq.GroupStart(from), stopAtEnd)
	x.must(err)
	_, err = g.WaitAssigned(x.ctx)
	x.must(err)
	return append(readers, g)
}

// Offsets 0 and 2 are acknowledged, and offset 1 belongs to a transaction that is open when the reads begin.
func (x *txTest) readToTheEndWaitsForAnOpenTransaction() {
	producer, err := x.observer.NewProducer()
	x.must(err)
	for outcome, want := range map[error][]int64{nil: {0, 1, 2}, errRejected: {0, 2}} {
		topic := fmt.Sprint(x.in, len(want))
		x.create(topic, 1)
		send := func() {
			_, err := producer.Send(x.ctx, &pulsemq.Message{Topic: topic})
			x.must(err)
		}
		send()
		var readers, beforeFinalGap, inside []poller
		err := x.transact(func(tx *pulsemq.Tx) error {
			tx.Send(&pulsemq.Message{Topic: topic})
			x.write(tx)
			beforeFinalGap = x.readersToTheEnd(topic, pulsemq.StartEarliest())
			send()
			readers, inside = x.readersToTheEnd(topic, pulsemq.StartEarliest()), x.readersToTheEnd(topic, pulsemq.StartOffset(2))
			waiting := x.readersToTheEnd(topic, pulsemq.StartOffset(0))[0]
			_, err := waiting.Poll(x.ctx)
			x.must(err)
			ctx, cancel := context.WithTimeout(x.ctx, 300*time.Millisecond)
			defer cancel()
			_, err = waiting.Poll(ctx)
			x.want(err, pulsemq.ErrOpenTransaction, context.DeadlineExceeded)
			return outcome
		})
		x.want(err, outcome)
		x.wantOffsets(readers, want)
		x.wantOffsets(beforeFinalGap, want[:len(want)-1])
		x.wantOffsets(inside, want[len(want)-1:])
	}
}

func (x *txTest) wantOffsets(readers []poller, want []int64) {
	x.Helper()
	for i, reader := range readers {
		var got []int64
		records, err := reader.Poll(x.ctx)
		for ; err == nil; records, err = reader.Poll(x.ctx) {
			for _, r := range records {
				got = append(got, r.Offset)
			}
			if g, ok := reader.(*pulsemq.GroupConsumer); ok {
				g.AckBatch(records)
			}
		}
		if !errors.Is(err, pulsemq.ErrEndOfLog) || !slices.Equal(got, want) {
			x.Errorf("reader %d got the offsets %v and %v, want %v and ErrEndOfLog", i, got, err, want)
		}
	}
}
