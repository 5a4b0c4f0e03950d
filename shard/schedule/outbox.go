package schedule

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

const (
	deliveriesMax = 256
	refusedWait   = int64(50 * time.Millisecond)
)

// outbox hands committed staged batches to their partitions, the way that dead letters go. A
// partition gets one at a time, in order: it takes whatever lies before its newest for stored.
type outbox struct {
	*writer
	deliveries []*delivery
	busy       map[core.PartitionNumber]bool // those that have one
}

type delivery struct {
	state.Staged
	reader      reader // never used again: another thread may still read a repetition of its batch
	question    port.Question
	asked, done bool
	retryAt     int64
}

func (o *outbox) run(target *core.Topic) {
	o.settle()
	for _, s := range o.table.Outbox {
		if s.Offset >= o.committedEnd || len(o.deliveries) == deliveriesMax {
			break
		}
		if !o.busy[s.Partition] {
			o.busy[s.Partition] = true
			o.deliveries = append(o.deliveries,
				&delivery{Staged: s, reader: reader{writer: o.writer}})
		}
	}
	for _, d := range o.deliveries {
		if !d.asked && !d.done {
			o.send(d, target)
		}
	}
}

// settle takes what has arrived out of the table.
func (o *outbox) settle() {
	var ops state.Ops
	for _, d := range o.deliveries {
		if d.done {
			ops.Delivered(d.Offset)
		}
	}
	if len(ops) == 0 {
		return
	}
	if o.appendOps(ops, nil) != nil {
		o.wakeIn(retryWait)
		return
	}
	o.deliveries = slices.DeleteFunc(o.deliveries, func(d *delivery) bool {
		if d.done {
			delete(o.busy, d.Partition)
		}
		return d.done
	})
}

func (o *outbox) send(d *delivery, target *core.Topic) {
	if o.Shard.Now < d.retryAt || !o.Shard.MayAsk() || int(d.Partition) >= len(target.Partitions) {
		o.wakeIn(retryWait)
		return
	}
	switch batch, loaded := d.reader.value(d.Offset); {
	case batch != nil:
		d.asked = true
		o.Shard.Ask(&d.question, d, &mail.Message{Kind: mail.MessageAppendDeadLetters,
			Partition: target.Partitions[d.Partition].ID, Batch: batch})
	case loaded: // damaged
		d.done = true
		o.wake()
	}
}

// Answered takes the partition's word. Whatever it refuses for, the batch is offered again.
func (d *delivery) Answered(answer *mail.Message) {
	w := d.reader.writer
	d.asked, d.done, d.retryAt = false, answer.Code == 0, w.Shard.Now+refusedWait
	if d.done {
		w.shared.Counts.ScheduledDelivered += uint64(d.Count)
	}
	w.wake()
}

func (o *outbox) end() {
	for _, d := range o.deliveries {
		d.question.Withdraw()
	}
}
