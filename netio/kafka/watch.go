package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// watchIDBit marks the signals of watches.
	watchIDBit = uint64(1) << 62

	// watchLifetime is how long a connection keeps its watches. After that, it drops them all between
	// two fetches, so that partitions that the client no longer reads don't stay watched.
	watchLifetime = int64(30 * time.Second)

	// watchBytes covers the reactor's and the shard's memory for a watch, including the slices that
	// fetch.shrink keeps for it.
	watchBytes = 768

	// pollInterval is the minimum time between two polls by a Fetch without watches. It is shorter
	// than the reactor's tick, so the Fetch polls on every tick.
	pollInterval = int64(50 * time.Millisecond)
)

// watches mirrors the watches that the shards keep for a connection (see mail.FetchPart). They
// outlive the Fetch that started them, so if a client keeps fetching 100 partitions of which one is
// busy, the shards hear only about the busy one.
//
// If there is no memory for its watches, a connection polls for one watchLifetime instead. It then
// has no entries, and fetchPart.watch is meaningless.
type watches struct {
	session  *session
	all      []watch
	index    map[core.PartitionID]int32 // into all
	created  int64                      // Reactor.Uptime of the first entry, or when polling began
	shards   uint64                     // one bit per shard that has state for the watches
	memory   memory.Reservation
	lastID   uint64
	previous int32 // the entry that find returned last
	polling  bool
}

// watch is what a connection knows about one partition.
type watch struct {
	partition core.PartitionID
	successor int32 // the entry that was listed after this one

	fetch uint64 // serial of the last Fetch that listed the partition
	part  int32  // its index in that Fetch
	slot  int32  // fetchPart.slot of that part

	id                    uint64 // 0 if the shard is not known to watch the partition
	epoch                 core.LeaderEpoch
	offset                core.Offset // that the client is expected to fetch next
	available, readyBytes uint32
	uncommitted           bool
	bounds                logBounds
}

// attach links a part that is about to be added to the Fetch with its partition's entry. If the
// Fetch already lists the partition, attach returns that part.
func (w *watches) attach(p *fetchPart) (earlier *fetchPart) {
	if w.polling {
		return nil
	}
	p.watch = w.find(p.partition.ID)
	f, entry := &w.session.fetch, &w.all[p.watch]
	if entry.fetch == f.serial {
		return &f.parts[entry.part]
	}
	entry.fetch, entry.part, entry.slot = f.serial, int32(len(f.parts)), p.slot
	return nil
}

// find returns the index of a partition's entry, creating it if necessary. Clients tend to list
// their partitions in the same order, so the previous entry's successor usually saves the lookup.
func (w *watches) find(id core.PartitionID) int32 {
	if w.index == nil {
		w.index, w.created = make(map[core.PartitionID]int32), w.session.reactor.Uptime()
	} else if guess := w.all[w.previous].successor; w.all[guess].partition == id {
		w.previous = guess
		return guess
	}
	i, known := w.index[id]
	if !known {
		i = int32(len(w.all))
		w.index[id], w.all = i, append(w.all, watch{partition: id})
	}
	w.all[w.previous].successor, w.previous = i, i
	return i
}

// charge reserves memory for new entries. If there is none, the connection gives up its fetch session, and
// if that doesn't help, it polls instead.
func (w *watches) charge() {
	s, more := w.session, watchBytes*len(w.all)-w.memory.Bytes()
	switch {
	case more <= 0 || s.conn.Reserve(&s.reactor.Memory.KafkaWatches, &w.memory, more):
	case s.fetchSession.id != 0:
		s.closeFetchSession()
		w.charge()
	default:
		w.startPolling()
	}
}

// startPolling drops the watches and the fetch session to free their memory. A Fetch may be in progress.
func (w *watches) startPolling() {
	w.session.closeFetchSession()
	w.drop()
	w.polling, w.created = true, w.session.reactor.Uptime()
}

// renew forgets a part's watch, and returns the ID for the one that replaces it. It returns 0 if the
// connection is polling.
func (w *watches) renew(p *fetchPart, shard core.ShardID) uint64 {
	w.shards |= 1 << shard
	if w.polling {
		return 0
	}
	w.all[p.watch].id = 0
	w.lastID++
	return watchIDBit | w.lastID
}

// start records the watch that a shard has started for a part.
func (w *watches) start(p *fetchPart, result *mail.FetchPart) {
	if w.polling {
		return
	}
	entry := &w.all[p.watch]
	entry.id, entry.epoch, entry.offset = result.WatchID, result.LeaderEpoch, result.Offset
	if result.Batches != nil { // without them, the client doesn't move, even if a gap was skipped
		entry.offset = result.Next
	}
	entry.available, entry.readyBytes = result.Available, result.ReadyBytes
	entry.uncommitted, entry.bounds = w.session.fetch.uncommitted, partBounds(result)
}

// signal handles a shard's report of available bytes or new bounds.
func (w *watches) signal(a *mail.Response) {
	i, known := w.index[a.Partition]
	if !known || w.all[i].id != a.ID {
		return // the watch has been replaced or dropped
	}
	s, entry := w.session, &w.all[i]
	if entry.available = uint32(a.SizeBytes); a.HighWatermark >= 0 {
		entry.bounds = responseBounds(a)
	}
	f := &s.fetch
	if s.fetchSession.wake(entry.slot); s.call != call(f) || f.stage != fetchWaiting {
		return
	}
	if entry.fetch == f.serial && f.parts[entry.part].state == partWatched {
		f.update(&f.parts[entry.part], entry)
	}
	s.conn.AwaitTurn() // collect the turn's other signals before reading
}

// expire drops the watches, or stops polling, if the lifetime is over and no Fetch is in progress.
func (w *watches) expire() {
	s := w.session
	if (w.index != nil || w.polling) && s.reactor.Uptime()-w.created >= watchLifetime &&
		s.call != call(&s.fetch) {
		if s.fetchSession.oversized() {
			s.closeFetchSession() // the client opens a new one
		}
		w.drop()
	}
}

// drop forgets all watches and releases their memory.
func (w *watches) drop() {
	s, f := w.session, &w.session.fetch
	s.reactor.Memory.KafkaWatches.Release(&w.memory)
	*w = watches{session: s, lastID: w.lastID, shards: w.shards}
	s.fetchSession.wakeAll()
	switch {
	case s.call != call(f):
		w.unwatch()
		f.shrink()
	case f.inFlight == 0 || f.single():
		w.unwatch()
	default: // a shard would discard its set without responding, so fetch.poll calls unwatch later
	}
}

// unwatch has the shards end their watches.
func (w *watches) unwatch() {
	s := w.session
	for shard := range core.ShardID(s.reactor.Shards()) {
		if w.shards&(1<<shard) != 0 {
			s.conn.Submit(shard, &mail.Request{Kind: mail.RequestUnwatch})
		}
	}
	w.shards = 0
}

// poll stands in for the watches of a polling connection: it periodically marks the waiting parts as
// unknown, so that their shards are asked again. No set may be in flight.
func (f *fetch) poll() {
	f.session.watches.unwatch()
	if f.lastRead || f.session.reactor.Uptime() < f.pollAt {
		return
	}
	f.asked = 0
	for i := range f.parts {
		if p := &f.parts[i]; p.state == partWatched {
			p.state = partUnknown
			f.unknown++
		}
	}
}

// readyBytes returns the bytes with which a part ends the wait on its own. Waiting for more than
// the part's limit would only throttle a client that is catching up.
func (f *fetch) readyBytes(p *fetchPart) uint32 { return uint32(max(min(f.bytesMin, p.bytesMax), 1)) }

// coveringWatch returns the watch that covers a part, or nil. A Fetch that doesn't wait uses no watches,
// because it would miss records whose signal is still on its way.
func (f *fetch) coveringWatch(p *fetchPart) *watch {
	if f.session.watches.polling || f.alone || p.preferred != 0 || f.wait == 0 {
		return nil
	}
	w := &f.session.watches.all[p.watch]
	if w.id == 0 || w.offset != p.offset || w.epoch != p.leaderEpoch() || w.uncommitted != f.uncommitted ||
		w.readyBytes != f.readyBytes(p) {
		return nil
	}
	return w
}

// useWatch reports whether a watch covers a part, and if so copies its state.
func (f *fetch) useWatch(p *fetchPart) bool {
	w := f.coveringWatch(p)
	if w != nil {
		f.update(p, w)
	}
	return w != nil
}

// update copies a watch's state to its part.
func (f *fetch) update(p *fetchPart, w *watch) {
	p.state, p.bounds = partWatched, w.bounds
	if w.available >= w.readyBytes {
		f.setAvailable(p, max(f.bytesMin, 1))
	} else {
		f.setAvailable(p, int(w.available))
	}
}

func (f *fetch) setAvailable(p *fetchPart, bytes int) {
	f.available += bytes - int(p.available)
	p.available = int32(bytes)
}
