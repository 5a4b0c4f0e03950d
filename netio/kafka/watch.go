package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// watchesMax limits a connection's outstanding watches. Further partitions are polled on every
	// tick while a Fetch is waiting.
	watchesMax = 2000

	// watchIDBit marks the requests of watches.
	watchIDBit = uint64(1) << 62
)

// watches tracks long polls on partitions that the client has read to the end. The shard responds
// when more records arrive. Watches outlive the Fetch that started them, so if a client keeps
// fetching 100 partitions of which one is busy, only the busy one is read each time.
//
// Invariant: inFlight counts the outstanding shard requests, and byPartition holds the newest
// request for each partition.
type watches struct {
	session     *session
	byPartition map[core.PartitionID]watch
	inFlight    int
	last        uint64
}

type watch struct {
	id                            uint64
	offset                        core.Offset
	highWatermark, logStartOffset core.Offset
}

// covers reports whether a long poll is already waiting at p's partition and offset, which means
// that there are no records to read. If so, it marks p as watched.
func (w *watches) covers(p *fetchPart) bool {
	known, ok := w.byPartition[p.partition.ID]
	if !ok || known.offset != p.offset {
		return false
	}
	p.state, p.highWatermark, p.logStartOffset = partWatched, known.highWatermark,
		known.logStartOffset
	return true
}

// watch starts watching an empty part's partition. It returns false if a limit prevents that.
func (w *watches) watch(p *fetchPart) bool {
	s := w.session
	if w.inFlight >= watchesMax {
		return false
	}
	w.last++
	q := fetchRequest(s, p)
	q.ID, q.BytesMin, q.Wait = watchIDBit|w.last, 1, s.reactor.settings.FetchWaitMax
	q.BytesMax = uint32(min(p.bytesMax, core.AnswerChunkBytesMax))
	if !s.conn.TrySubmit(s.reactor.Shard(p.partition.ID), &q) {
		return false
	}
	if w.byPartition == nil {
		w.byPartition = make(map[core.PartitionID]watch)
	}
	w.inFlight++
	w.byPartition[p.partition.ID] = watch{q.ID, p.offset, p.highWatermark, p.logStartOffset}
	p.state = partWatched
	return true
}

// answer handles the result of a watch: records, an error or a timeout.
func (w *watches) answer(shard core.ShardID, a *mail.Answer) {
	s := w.session
	w.inFlight--
	known, ok := w.byPartition[a.Partition]
	newest := ok && known.id == a.ID
	if newest {
		delete(w.byPartition, a.Partition)
	}
	if !newest || s.call != call(&s.fetch) || !s.fetch.handleWatch(shard, a) {
		s.reactor.Return(shard, a.Batches) // the next FETCH reads it
		return
	}
	s.advance()
}

func (w *watches) drop() { w.byPartition = nil }
