package pulsemq

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// lineCounter counts the log lines that contain a text.
type lineCounter struct {
	text  string
	lines atomic.Int32
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.lines.Add(1)
	}
	return len(line), nil
}

func (c *lineCounter) option() ClientOption {
	return ClientLogger(slog.New(slog.NewTextHandler(c, nil)))
}

func TestAWorkersLoopEndsAtAJobThatWasNotSettled(t *testing.T) {
	inBubble(t, 1, func(b *bubble) {
		b.send(0, 1, 10)
		q := b.worker()
		var failure error
		for _, err := range q.Messages(within(b)) {
			failure = err
		}
		b.wantUnfinished(failure, "t/0 offset 0 was not acked before the next read, and will be redelivered. Add job.Ack()")
		for job, err := range q.Messages(within(b)) {
			if b.must(err); job.Attempt != 2 || b.broker.Settled(proto.SettlementAck) != 0 {
				b.Errorf("got attempt %d, want a retry and no ack", job.Attempt)
			}
			job.Ack()
			if time.Sleep(time.Second); b.broker.Settled(proto.SettlementAck) != 1 {
				b.Error("the ack was not sent while the loop's body was still running")
			}
			return
		}
		b.Error("a new loop got no job")
	})
}

func TestANackAbortsTheTransactionThatHasAckedItsJob(t *testing.T) {
	c := fake(t, 1)
	client := connect(t, c)
	queued(t, c, client, "jobs", 1, 1)
	for job, err := range queueConsumer(t, client).Messages(within(t)) {
		if err != nil {
			t.Fatal(err)
		}
		err = client.Transact(within(t), func(tx *Tx) error {
			tx.Ack(job)
			return job.Nack(time.Hour, "").Wait(within(t))
		})
		if nacks := c.Settled(proto.SettlementNack); !errors.Is(err, ErrTransactionAborted) || nacks != 1 {
			t.Errorf("got %v and %d nacks, want ErrTransactionAborted and 1", err, nacks)
		}
		break
	}
}

func TestProducersThatPileUpAreLoggedOnce(t *testing.T) {
	log := lineCounter{text: "many open producers"}
	client := connect(t, fake(t, 1), log.option())
	for range usersWarning - 1 {
		producer(t, client)
	}
	before := log.lines.Load()
	for range 2 {
		producer(t, client).Close(within(t))
	}
	if after := log.lines.Load(); before != 0 || after != 1 {
		t.Errorf("got %d warnings and then %d, want 0 and then 1", before, after)
	}
}

func TestStrictJSONRejectsAnotherShape(t *testing.T) {
	type order struct{ OrderID int }
	var strict Serializer[order] = StrictJSON[order]{}
	if got, err := strict.Deserialize([]byte(`{"orderId":7} `)); err != nil || got.OrderID != 7 {
		t.Errorf("got %v and %v, want order 7", got, err)
	}
	for _, text := range []string{`{"order_id":7}`, `{"to":"anna"}`, `{"orderId":7}}`, ""} {
		if got, err := strict.Deserialize([]byte(text)); err == nil {
			t.Errorf("%q was decoded to %v, want an error", text, got)
		}
	}
}

func TestAnUnknownLagIsNotZero(t *testing.T) {
	failed := GroupOffset{Committed: -1, LogStartOffset: -1, HighWatermark: -1, Err: ErrNotLeader}
	if group, consumer := failed.Lag(), (PartitionPosition{HighWatermark: -1}).Lag(); group != -1 || consumer != -1 {
		t.Errorf("got %d for a group and %d for a consumer, want -1", group, consumer)
	}
}
