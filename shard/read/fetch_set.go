package read

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// setReadsMax limits the partitions of a set that are read from disk at the same time.
	setReadsMax = 64

	// setPartsPerTurn limits the partitions of a set that one turn starts.
	setPartsPerTurn = 1024

	// setSourcesKeep is the capacity of fetchSet.sources that a connection without watches keeps.
	setSourcesKeep = 32
)

// fetchSet serves a RequestFetchSet. It routes each part like a FETCH, so the same checks apply,
// and collects the results in one response. It never waits for records: the watcher reports those.
//
// Invariant: while a request is in progress, either the set is queued or one of its fetches is
// active, and that fetch queues the set when it ends.
type fetchSet struct {
	watcher *watcher
	request mail.Request
	parts   []mail.FetchPart // nil if no request is in progress
	sources []setSource      // one for each part that has been started
	routed  mail.Request     // the FETCH for the current part; a field so that it is not allocated
	next    int              // the next part to start
	queued  bool

	active     int // fetches that have not ended
	room       int // the bytes that are neither read nor reserved by an active fetch
	batchBytes int // the largest first batch so far
	batches    *mail.Batches
}

// setSource is where a part's records come from.
type setSource struct {
	partition *Partition     // nil if the part was rejected
	download  *port.Download // set if the part's read needs one
}

// FetchSet accepts a RequestFetchSet. Its parts are read when the turn is flushed.
func (m *Shard) FetchSet(r *mail.Request) {
	s, body := &m.watcher(r).set, r.Body.(*mail.FetchSet)
	core.Assert(s.parts == nil && len(body.Parts) > 0,
		"a connection sends a shard one fetch set at a time, and never an empty one")
	s.request, s.parts, s.next = *r, body.Parts, 0
	s.room, s.batchBytes = int(r.BytesMax), body.BatchBytes
	s.enqueue()
}

func (s *fetchSet) enqueue() {
	if !s.queued {
		s.queued = true
		s.watcher.shard.runnable.Push(s)
	}
}

// ReadNow starts more parts, and responds once all have ended.
func (s *fetchSet) ReadNow() {
	m := s.watcher.shard
	// The set stays marked as queued in this loop, because reads from memory end immediately.
	for started := 0; s.next < len(s.parts) && !s.watcher.ended && !s.awaitsReads(); started++ {
		if started == setPartsPerTurn || !m.MayReadMore() {
			m.runnable.Push(s)
			return
		}
		s.start()
	}
	if s.queued = false; s.active == 0 {
		s.finish()
	}
}

// awaitsReads reports whether the next part must wait for active reads. Their results decide how
// much room and memory it has.
func (s *fetchSet) awaitsReads() bool {
	w, limit := s.watcher, int(s.parts[s.next].BytesMax)
	return s.active >= setReadsMax || s.active > 0 &&
		(s.room < max(limit, s.batchBytes) || !w.shard.HasReadMemoryFor(w.client, int64(limit)))
}

// start routes the next part to its partition, which calls accept unless it rejects the part.
func (s *fetchSet) start() {
	part, r := &s.parts[s.next], &s.request
	part.Outcome = mail.FetchFailed
	s.sources = append(s.sources, setSource{})
	s.routed = mail.Request{Kind: mail.RequestFetch, Reactor: r.Reactor, Gaps: r.Gaps, Conn: r.Conn,
		ID: part.ID, Partition: part.Partition, LeaderEpoch: part.LeaderEpoch, LastEpoch: -1,
		Offset: part.Offset, RecordsMax: r.RecordsMax, Received: r.Received, Body: s,
		Uncommitted: r.Uncommitted}
	s.watcher.shard.Route(&s.routed)
	s.next++
}

// accept reads the part that is being started, if it has records and there is room for them.
func (s *fetchSet) accept(p *Partition) {
	part := &s.parts[s.next]
	s.sources[s.next].partition, part.Next, part.Outcome = p, part.Offset, mail.FetchWatched
	limit := min(int(part.BytesMax), s.room, core.ResponseChunkBytesMax)
	if limit <= 0 || s.batches != nil && s.room < s.batchBytes ||
		part.Offset >= p.ReadEnd(s.request.Uncommitted) {
		return
	}
	part.BytesMax, s.routed.BytesMax = uint32(limit), uint32(limit)
	s.active++
	s.room -= limit
	f := p.newFetch(&s.routed, s.watcher.client)
	f.set, f.part = s, s.next
	f.run()
}

// compact copies a small result out of its large slabs once half of the connection's memory is in use. Otherwise,
// a few records from each of a few dozen partitions would use up the rest.
func (s *fetchSet) compact(r *segment.Read) {
	m, client := s.watcher.shard, s.watcher.client
	if port.Pinned(r.Slabs, r.Bytes) < 4*int64(core.SlabClassBytes(r.Bytes)) ||
		m.HasReadMemoryFor(client, m.ReadSize(client, math.MaxInt64)) {
		return
	}
	m.CompactResult(r)
}

// store records the result of a part's read. batches is nil if it found no records.
func (s *fetchSet) store(f *fetch, batches *mail.Batches) {
	part := &s.parts[f.part]
	part.Outcome, part.Next, part.Batches = mail.FetchRead, f.offset, batches
	if batches != nil {
		part.HighWatermark, part.Blocked = f.partition.Watermarks()
		part.LogStartOffset = f.partition.Replica.LogStartOffset()
		first, _, _ := proto.NextBatch(batches.Slices[0])
		s.room, s.batchBytes = s.room-batches.Bytes, max(s.batchBytes, len(first))
		batches.Next, s.batches = s.batches, batches
	}
}

// skipForMemory is called when there is no memory for f's read. It stops the set from starting
// more reads, and reports whether f must be skipped too. A fetch may wait only if the response has
// nothing else to return, because the memory that it waits for could be the response's own.
func (s *fetchSet) skipForMemory(f *fetch) bool {
	for i := s.next; i < len(s.parts); i++ {
		s.parts[i].BytesMax = 0
	}
	s.parts[f.part].BytesMax, s.parts[f.part].Next = 0, f.offset
	return s.active > 1 || s.batches != nil || s.request.Body.(*mail.FetchSet).Holding
}

// ended is called when one of the set's fetches has ended, with or without a result.
func (s *fetchSet) ended(f *fetch) {
	s.active--
	s.room += int(s.parts[f.part].BytesMax)
	s.enqueue()
}

// finish starts the watches and responds. Starting them only now keeps their signals from
// overtaking the response.
func (s *fetchSet) finish() {
	w, r := s.watcher, &s.request
	if m := w.shard; w.ended {
		m.Returned(s.batches)
	} else {
		for i, source := range s.sources {
			if part := &s.parts[i]; part.Outcome != mail.FetchFailed {
				w.watch(source, part, r.Uncommitted)
			}
		}
		m.Response = mail.Response{Kind: mail.ResponseFetchSet, Conn: r.Conn, ID: r.ID,
			Received: r.Received, Batches: s.batches}
		m.Send(r.Reactor)
	}
	clear(s.sources)
	s.parts, s.sources, s.batches = nil, s.sources[:0], nil
	if cap(s.sources) > setSourcesKeep+3*len(w.watches) { // only watches are charged to a budget
		s.sources = nil
	}
}
