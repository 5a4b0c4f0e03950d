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
// the same path as dead-lettered messages. Each route has one batch in flight at a time, in order,
// because a partition treats any sequence number below a producer's latest as a duplicate.
type outbox struct {
	*writer
	deliveries []*delivery
	busy       map[route]*delivery
	// yielded holds the time at which a stalled route last had to make room for others. A route
	// is removed when one of its batches is accepted.
	yielded map[route]int64
}

// route is one lane to one partition.
type route struct {
	partition core.PartitionNumber
	lane      state.Lane
}

func routeOf(s state.Staged) route { return route{s.Partition, s.Lane} }

// occupies returns a bit for each lane whose later batches must wait for a batch in this lane.
func occupies(lane state.Lane) uint8 {
	if lane == state.LaneMixed {
		return 1<<state.Lanes - 1
	}
	return 1 << lane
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

// start begins a delivery for each route that has a committed batch. If there are too many such
// routes, the stalled ones take turns.
func (o *outbox) start() {
	var waiting []state.Staged
	occupied := map[core.PartitionNumber]uint8{}
	for _, s := range o.table.Outbox {
		if s.Offset < o.committedEnd && occupied[s.Partition]&occupies(s.Lane) == 0 && o.busy[routeOf(s)] == nil {
			waiting = append(waiting, s)
		}
		occupied[s.Partition] |= occupies(s.Lane)
	}
	if len(o.deliveries)+len(waiting) > deliveriesMax {
		// The older half always continues, so that even a very slow cluster makes progress.
		for _, d := range o.deliveries[min(deliveriesMax/2, len(o.deliveries)):] {
			if !d.done && o.Shard.Now-d.began >= stallTime {
				d.dropped, o.yielded[routeOf(d.Staged)] = true, o.Shard.Now
			}
		}
		o.remove(func(d *delivery) bool { return d.dropped })
		slices.SortStableFunc(waiting, func(a, b state.Staged) int {
			return cmp.Compare(o.yielded[routeOf(a)], o.yielded[routeOf(b)])
		})
	}
	for _, s := range waiting[:min(len(waiting), deliveriesMax-len(o.deliveries))] {
		d := &delivery{Staged: s, reader: reader{writer: o.writer}, began: o.Shard.Now}
		if s.Index == 0 {
			d.reader.admit = d.reserve
		}
		o.busy[routeOf(s)], o.deliveries = d, append(o.deliveries, d)
	}
}

// stalled reports whether a partition has not been accepting its batches.
func (o *outbox) stalled(p core.PartitionNumber) bool {
	for lane := range state.Lanes {
		r := route{p, lane}
		if d := o.busy[r]; o.yielded[r] != 0 || d != nil && o.Shard.Now-d.began >= stallTime {
			return true
		}
	}
	return false
}

// busyPartitions returns how many partitions have a delivery in progress.
func (o *outbox) busyPartitions() int {
	partitions := map[core.PartitionNumber]bool{}
	for _, d := range o.deliveries {
		partitions[d.Partition] = true
	}
	return len(partitions)
}

func (o *outbox) remove(which func(*delivery) bool) {
	o.deliveries = slices.DeleteFunc(o.deliveries, func(d *delivery) bool {
		if which(d) {
			delete(o.busy, routeOf(d.Staged))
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
			delete(o.yielded, routeOf(d.Staged))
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
