package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// watcher is a connection's state for fetches of many partitions. It lasts until RequestUnwatch or
// until the connection closes. It has at most one watch per partition, and the reactor accounts for
// their memory.
type watcher struct {
	shard   *Shard
	client  *port.Connection
	conn    mail.ConnRef
	reactor uint8
	ended   bool

	watches map[core.PartitionID]*watch
	scratch watch // counts the bytes of a part that is not watched
	set     fetchSet

	timer   port.Timer
	timerID uint64
}

// watch reports a partition's new bytes to a reactor without reading them. See mail.FetchPart.
//
// Invariant: an active watch is source.watches[index]. Otherwise, source is nil.
type watch struct {
	watcher *watcher
	source  *Partition
	index   int
	id      uint64

	uncommitted           bool
	counted               core.Offset // the records before this offset are included in available
	available, readyBytes int
	download              port.DownloadWait // no bytes are available while it waits
	reported              bounds
}

// bounds are the offsets that a Kafka fetch reports for a partition.
type bounds struct{ stable, blocked, start core.Offset }

func (p *Partition) bounds() bounds {
	stable, blocked := p.Watermarks()
	return bounds{stable, blocked, p.Replica.LogStartOffset()}
}

// watcher returns the watcher of a request's connection, creating it if necessary.
func (m *Shard) watcher(r *mail.Request) *watcher {
	client := m.Connection(r)
	return port.FindSubscription(client, 0, func() *watcher {
		w := &watcher{shard: m, client: client, conn: r.Conn, reactor: r.Reactor,
			watches: make(map[core.PartitionID]*watch)}
		w.set.watcher = w
		return w
	})
}

// ID implements port.Subscription. A connection has only one watcher on a shard.
func (w *watcher) ID() uint64 { return 0 }

// End cancels the watches and the timer. A set in progress is dropped when its reads have ended.
func (w *watcher) End() {
	for _, each := range w.watches {
		each.stop()
	}
	w.ended, w.watches = true, nil
	w.shard.Wheel.Disarm(&w.timer)
	w.client.RemoveSubscription(w)
	w.shard.ReleaseConnection(w.client)
}

// Unwatch handles RequestUnwatch.
func (m *Shard) Unwatch(r *mail.Request) { m.watcher(r).End() }

// SetTimer handles RequestTimer.
func (m *Shard) SetTimer(r *mail.Request) {
	w := m.watcher(r)
	w.timerID = r.ID
	w.shard.Wheel.Arm(&w.timer, w, r.Received+r.Wait)
}

// Expire sends the timer.
func (w *watcher) Expire() {
	w.shard.Response = mail.Response{Kind: mail.ResponseTimer, Conn: w.conn, ID: w.timerID}
	w.shard.Send(w.reactor)
}

// watch stores the current state of a part's partition in the part, and starts its watch if it has
// a WatchID.
func (w *watcher) watch(source setSource, part *mail.FetchPart, uncommitted bool) {
	p, t := source.partition, w.watches[part.Partition]
	switch {
	case t != nil:
		t.stop()
	case part.WatchID == 0:
		t = &w.scratch
	default:
		t = new(watch)
		w.watches[part.Partition] = t
	}
	*t = watch{watcher: w, id: part.WatchID, counted: part.Next, readyBytes: int(part.ReadyBytes),
		uncommitted: uncommitted}
	if p.Retired || p.Shard.Stopping {
		if part.Available = part.ReadyBytes; part.Batches == nil { // records keep the bounds of their read
			part.HighWatermark, part.LogStartOffset = -1, -1
		}
		return
	}
	if d := source.download; d != nil && !d.Ended && d.Failure == nil {
		if t.id != 0 {
			t.download.Await(d, t)
		}
	} else if t.count(p); t.counted > p.Replica.LogEndOffset() { // truncated since the read
		t.available = t.readyBytes
	}
	if t.available < t.readyBytes && t.id != 0 {
		t.source, t.index = p, len(p.watches)
		p.watches = append(p.watches, t)
	}
	part.Available, t.reported = uint32(t.available), p.bounds()
	part.HighWatermark, part.Blocked, part.LogStartOffset = t.reported.stable, t.reported.blocked, t.reported.start
}

// count adds the bytes that have become visible, and reports whether there were any.
func (t *watch) count(p *Partition) bool {
	visible, missing := p.ReadEnd(t.uncommitted), t.readyBytes-t.available
	if visible <= t.counted || t.download.Waiting() {
		return false
	}
	found := missing
	if missing > 1 {
		if bytes, ok := p.Replica.CachedBytes(t.counted, visible, missing); ok {
			found = min(bytes, missing)
		}
	}
	t.counted, t.available = visible, t.available+found
	return found > 0
}

// signal reports the available bytes, and ends the watch if they are enough.
func (t *watch) signal(b bounds) {
	w := t.watcher
	t.reported = b
	w.shard.Response = mail.Response{Kind: mail.ResponseWatch, Conn: w.conn, ID: t.id,
		Partition: t.source.ID, SizeBytes: int64(t.available), HighWatermark: b.stable, Blocked: b.blocked,
		LogStartOffset: b.start}
	w.shard.Send(w.reactor)
	if t.available >= t.readyBytes {
		t.stop()
	}
}

// stop removes the watch from its partition, if it is active.
func (t *watch) stop() {
	p := t.source
	if p == nil {
		return
	}
	t.download.Cancel()
	last := len(p.watches) - 1
	p.watches[t.index] = p.watches[last]
	p.watches[t.index].index = t.index
	p.watches[last] = nil
	p.watches, t.source = p.watches[:last], nil
}

// signalWatches reports new records and bounds to the partition's watches. New bounds alone are not
// reported while a ring is full, because nothing else limits those signals. A download ends with a signal anyway.
func (p *Partition) signalWatches() {
	for i := len(p.watches) - 1; i >= 0; i-- {
		t, b := p.watches[i], p.bounds()
		if t.count(p) || t.reported != b && !t.download.Waiting() && !p.Shard.HasPendingResponses() {
			t.signal(b)
		}
	}
}

// endWatches makes the reactors read the partition again, which gives them its error if it has one.
func (p *Partition) endWatches() {
	for len(p.watches) > 0 {
		t := p.watches[len(p.watches)-1]
		t.available = t.readyBytes
		t.signal(bounds{-1, 0, -1})
	}
}
