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
	deliveriesMax     = 256
	deliveryRetryWait = int64(50 * time.Millisecond)
)

// outbox sends batches of due messages to their partitions once the batches are committed. It uses
// the same path as dead-lettered messages. Each partition gets one batch at a time, in order,
// because a partition treats any sequence number below its latest as a duplicate.
type outbox struct {
	*writer
	deliveries []*delivery
	busy       map[core.PartitionNumber]bool // partitions with a delivery in progress
}

type delivery struct {
	state.Staged
	reader         reader // never reused: another thread may still be reading a retry of its batch
	rpc            port.RPC
	inFlight, done bool
	retryAt        int64
}

func (o *outbox) run(target *core.Topic) {
	o.removeDelivered()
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
		if !d.inFlight && !d.done {
			o.send(d, target)
		}
	}
}

// removeDelivered removes the delivered batches from the table.
func (o *outbox) removeDelivered() {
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
	if o.Shard.Now < d.retryAt || !o.Shard.CanSendRPC() || int(d.Partition) >= len(target.Partitions) {
		o.wakeIn(retryWait)
		return
	}
	switch batch, loaded := d.reader.value(d.Offset); {
	case batch != nil:
		d.inFlight = true
		o.Shard.SendRPC(&d.rpc, d, &mail.Message{Kind: mail.MessageAppendInternal,
			Partition: target.Partitions[d.Partition].ID, Batch: batch})
	case loaded: // the batch is corrupt
		d.done = true
		o.wake()
	}
}

// OnResponse handles the partition's response. The batch is retried after any error.
func (d *delivery) OnResponse(response *mail.Message) {
	w := d.reader.writer
	d.inFlight, d.done, d.retryAt = false, response.Code == 0, w.Shard.Now+deliveryRetryWait
	if d.done {
		w.shared.Counts.ScheduledDelivered += uint64(d.Count)
	}
	w.wake()
}

func (o *outbox) end() {
	for _, d := range o.deliveries {
		d.rpc.Cancel()
	}
}
