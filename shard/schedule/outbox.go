package schedule

import (
	"cmp"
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
	// stallTime is how long a delivery may take before its partition counts as stalled.
	stallTime = int64(time.Second)
)

// outbox sends batches of due messages to their partitions once the batches are committed. It uses
// the same path as dead-lettered messages. Each partition gets one batch at a time, in order,
// because a partition treats any sequence number below its latest as a duplicate.
type outbox struct {
	*writer
	deliveries []*delivery
	busy       map[core.PartitionNumber]*delivery // the deliveries by partition
	// yielded holds the time at which a stalled partition last had to make room for others. A partition
	// is removed when it accepts a batch.
	yielded map[core.PartitionNumber]int64
}

type delivery struct {
	state.Staged
	reader         reader // never reused: another thread may still be reading a retry of its batch
	rpc            port.RPC
	inFlight, done bool
	dropped        bool // it has ended, but not with a batch to remove from the table
	began, retryAt int64
	memory         deliveryMemory
}

func (o *outbox) run(target *core.Topic) {
	o.removeDelivered()
	o.start()
	for _, d := range o.deliveries {
		switch d.yieldMemory(); {
		case d.inFlight || d.done:
		case d.Index != 0:
			o.expand(d, target)
		default:
			o.send(d, target)
		}
	}
}

// start begins a delivery for each partition that has a committed batch. If there are too many such
// partitions, the stalled ones take turns.
func (o *outbox) start() {
	var waiting []state.Staged
	seen := map[core.PartitionNumber]bool{}
	for _, s := range o.table.Outbox {
		if s.Offset < o.committedEnd && o.busy[s.Partition] == nil && !seen[s.Partition] {
			seen[s.Partition], waiting = true, append(waiting, s)
		}
	}
	if len(o.deliveries)+len(waiting) > deliveriesMax {
		// The older half always continues, so that even a very slow cluster makes progress.
		for _, d := range o.deliveries[min(deliveriesMax/2, len(o.deliveries)):] {
			if !d.done && o.Shard.Now-d.began >= stallTime {
				d.dropped, o.yielded[d.Partition] = true, o.Shard.Now
			}
		}
		o.remove(func(d *delivery) bool { return d.dropped })
		slices.SortStableFunc(waiting, func(a, b state.Staged) int {
			return cmp.Compare(o.yielded[a.Partition], o.yielded[b.Partition])
		})
	}
	for _, s := range waiting[:min(len(waiting), deliveriesMax-len(o.deliveries))] {
		d := &delivery{Staged: s, reader: reader{writer: o.writer}, began: o.Shard.Now}
		if s.Index == 0 {
			d.reader.admit = d.reserve
		}
		o.busy[s.Partition], o.deliveries = d, append(o.deliveries, d)
	}
}

// stalled reports whether a partition has not been accepting its batches.
func (o *outbox) stalled(p core.PartitionNumber) bool {
	d := o.busy[p]
	return o.yielded[p] != 0 || d != nil && o.Shard.Now-d.began >= stallTime
}

func (o *outbox) remove(which func(*delivery) bool) {
	o.deliveries = slices.DeleteFunc(o.deliveries, func(d *delivery) bool {
		if which(d) {
			delete(o.busy, d.Partition)
			d.end()
		}
		return which(d)
	})
}

// removeDelivered removes the delivered batches from the table.
func (o *outbox) removeDelivered() {
	o.remove(func(d *delivery) bool { return d.dropped })
	var ops state.Ops
	for _, d := range o.deliveries {
		if d.done {
			ops.Delivered(d.Offset)
			delete(o.yielded, d.Partition)
		}
	}
	if len(ops) == 0 {
		return
	}
	if o.appendOps(ops, nil) != nil {
		o.wakeIn(retryWait)
		return
	}
	o.remove(func(d *delivery) bool { return d.done })
}

func (o *outbox) send(d *delivery, target *core.Topic) {
	if o.Shard.Now < d.retryAt || !o.Shard.CanSendRPC() || int(d.Partition) >= len(target.Partitions) ||
		!d.reserve(d.memory.needed) {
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
		d.release()
	}
	w.wake()
}

func (o *outbox) end() {
	for _, d := range o.deliveries {
		d.end()
	}
}
