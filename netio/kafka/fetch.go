package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// readsMax limits the partitions that one Fetch reads concurrently.
	readsMax = 64

	// readBytesMin is the minimum read size per partition in a Fetch of many partitions.
	readBytesMin = 64 << 10

	// fetchPartsKeep limits the slices that are reused for the next Fetch. They are freed if they
	// have grown to hold more partitions than this.
	fetchPartsKeep = 1024
)

// fetch is the Fetch request being served. Clients request many partitions at once, and wait until
// any of them has records:
//
//	one partition    the shard waits until it has the requested minimum bytes
//	several          each is read without waiting; empty partitions are then watched,
//	                 and the first to get records ends the wait
//
// Records are held until the response is complete, because it starts with its size. A response is
// therefore limited to the bytes that the shards lend to one connection.
type fetch struct {
	session *session
	header  header
	number  uint32 // of the exchange

	topics []fetchTopic
	parts  []fetchPart
	next   int // next part to read

	inFlight     int // parts being read
	reserved     int // maximum bytes that those reads can return
	bytesRead    int // bytes read so far
	bytesMax     int
	partBytesMax int // read limit per partition
	bytesMin     int
	full         bool // the response is full
	largest      int  // largest first batch of a read; the next Fetch allows for that size

	described  int // next part for describeRest to check
	describing int // high watermark requests in flight

	waiting    bool
	deadline   int64 // end of the wait, in Reactor.Uptime
	wait       int64
	polled     bool // some partitions have no watch and must be polled
	throttleMs uint32

	heads   []byte // the encoded response without its records
	splices []splice
}

type fetchTopic struct {
	name  string
	id    core.TopicID
	parts int
}

type partState uint8

const (
	partUnread partState = iota
	partReading
	partEmpty
	partWatched
	// partDone means that the partition has returned records or an error, so the response need not
	// wait.
	partDone
)

type fetchPart struct {
	partition *core.TopicPartition
	number    int32
	epoch     int32 // leader epoch according to the client
	offset    core.Offset
	bytesMax  int
	state     partState

	follower   bool        // this node serves it as a follower
	preferred  core.NodeID // the follower to redirect the client to, once its offset proves valid
	redirected bool
	hint       leaderHint

	code                          code
	highWatermark, logStartOffset core.Offset
	shard                         core.ShardID
	batches                       *mail.Batches
}

var _ call = (*fetch)(nil)

// begin starts serving a Fetch request.
func (f *fetch) begin(x *exchange) {
	s := f.session
	if !f.parse(x) {
		s.end("malformed request", nil)
		return
	}
	if s.holdFor(x, entryBytes*len(f.parts)); s.ended {
		return
	}
	if !s.consuming {
		s.consuming = true
		s.reactor.Stats.Consumers++
	}
	s.call = f
	f.resume()
}

// fail ends a part with an error. Overload and timeouts are reported as an empty result, because
// clients do not expect those errors in a Fetch response.
func (f *fetch) fail(p *fetchPart, e *proto.Error) {
	f.session.reactor.Stats.Fail(e.Code)
	p.state = partDone
	if e.Code == proto.CodeOverloaded || e.Code == proto.CodeTimedOut {
		f.throttleMs = max(f.throttleMs, e.WaitMs)
		return
	}
	p.code, p.hint = codeOf(e), fetchHint(p, e)
}

// resume reads the next partitions, responds, or starts waiting.
func (f *fetch) resume() {
	s := f.session
	if s.reactor.Phase() != netio.Serving {
		f.finish() // the awaited records may never arrive
		return
	}
	if f.full {
		f.describeRest()
		return
	}
	if f.waiting {
		switch {
		case s.reactor.Uptime() >= f.deadline:
			f.finish()
			return
		case !f.polled:
			return
		}
		f.pollAgain()
	}
	for ; f.next < len(f.parts); f.next++ {
		p := &f.parts[f.next]
		if p.state != partUnread {
			continue
		}
		limit := min(p.bytesMax, f.partBytesMax, f.bytesMax-f.bytesRead-f.reserved)
		if limit <= 0 || f.inFlight >= readsMax {
			return
		}
		if !f.read(f.next, limit) {
			if f.inFlight == 0 {
				s.conn.AwaitTurn()
			}
			return
		}
	}
	if f.inFlight > 0 {
		return
	}
	done := f.wait == 0 || f.bytesRead > 0 || len(f.parts) <= 1
	for i := range f.parts {
		done = done || f.parts[i].state == partDone
	}
	// Watch empty partitions even if another has records. Otherwise, idle partitions would be read
	// again for every response.
	for i := 0; i < len(f.parts) && len(f.parts) > 1 && f.wait > 0; i++ {
		if p := &f.parts[i]; p.state == partEmpty && !s.watches.watch(p) {
			f.polled = true
		}
	}
	if f.waiting = !done; done {
		f.finish()
	}
}

// describeRest gets the high watermarks of the partitions that did not fit, and then responds.
// Clients use them to compute lag, and treat a partition without one as fully read.
func (f *fetch) describeRest() {
	s := f.session
	for ; f.described < len(f.parts) && f.describing < readsMax; f.described++ {
		p := &f.parts[f.described]
		if p.state != partUnread && p.state != partReading {
			continue
		}
		q := mail.Request{Kind: mail.RequestDescribe, Partition: p.partition.ID, LeaderEpoch: -1,
			ID: requestID(f.number, len(f.parts)+f.described), Received: s.reactor.Now()}
		if p.follower {
			q.LeaderEpoch, q.Offset, q.LastEpoch = p.leaderEpoch(), p.offset, -1
		}
		if !s.conn.TrySubmit(s.reactor.Shard(q.Partition), &q) {
			break // don't delay the records for this
		}
		f.describing++
	}
	if f.describing == 0 {
		f.finish()
	}
}

// pollAgain schedules another read of the partitions that could not be watched.
func (f *fetch) pollAgain() {
	f.waiting, f.polled, f.next = false, false, 0
	for i := range f.parts {
		if f.parts[i].state == partEmpty {
			f.parts[i].state = partUnread
		}
	}
}

// read requests a part's records. It returns false if the shard's backlog is full.
func (f *fetch) read(part, limit int) bool {
	s, p := f.session, &f.parts[part]
	q := fetchRequest(s, p)
	q.ID, q.BytesMax = requestID(f.number, part), uint32(limit)
	if p.preferred != 0 {
		q.BytesMax = 1 // the records are not sent
	} else if len(f.parts) == 1 && f.wait > 0 {
		q.BytesMin, q.Wait = uint32(min(f.bytesMin, limit)), f.wait
	}
	if !s.conn.TrySubmit(s.reactor.Shard(p.partition.ID), &q) {
		return false
	}
	p.state = partReading
	f.inFlight++
	f.reserved += limit
	p.bytesMax = limit
	return true
}

func fetchRequest(s *session, p *fetchPart) mail.Request {
	return mail.Request{
		Kind: mail.RequestFetch, Partition: p.partition.ID, LastEpoch: -1,
		LeaderEpoch: p.leaderEpoch(),
		Offset:      p.offset, RecordsMax: uint32(s.reactor.settings.FetchRecordsMax),
		Received: s.reactor.Now(), Gaps: gapsFor(s.fetch.header.version),
	}
}

// answer handles a shard's response for a part.
func (f *fetch) answer(shard core.ShardID, part int, a *mail.Answer) {
	if part >= len(f.parts) {
		f.describing--
		if p := &f.parts[part-len(f.parts)]; a.Err == nil {
			p.highWatermark, p.logStartOffset = a.HighWatermark, a.LogStartOffset
		}
		f.resume()
		return
	}
	core.Assert(f.parts[part].state == partReading && !a.More,
		"a FETCH must get each partition's data in a single response")
	p := &f.parts[part]
	f.inFlight--
	f.reserved -= p.bytesMax
	f.storeResult(p, shard, a)
	f.resume()
}

// storeResult stores a shard's result in a part.
func (f *fetch) storeResult(p *fetchPart, shard core.ShardID, a *mail.Answer) {
	if a.Err != nil {
		f.session.reactor.Return(shard, a.Batches)
		f.fail(p, a.Err)
		return
	}
	p.state, p.highWatermark, p.logStartOffset = partEmpty, a.HighWatermark, a.LogStartOffset
	if p.preferred != 0 {
		f.session.reactor.Return(shard, a.Batches)
		f.session.redirects.record(p.partition.ID, f.session.reactor.Uptime())
		p.state, p.redirected = partDone, true
		return
	}
	if a.Batches == nil {
		return
	}
	first, _, _ := proto.NextBatch(a.Batches.Slices[0])
	p.state, f.largest = partDone, max(f.largest, len(first))
	// A shard always returns at least one batch, however large. Only the first batch of a response
	// may exceed the limit.
	if f.full || f.bytesRead > 0 && f.bytesRead+a.Batches.Bytes > f.bytesMax {
		f.session.reactor.Return(shard, a.Batches)
		f.full = true
		return
	}
	p.shard, p.batches = shard, a.Batches
	f.bytesRead += a.Batches.Bytes
	f.full = f.bytesRead >= f.bytesMax || f.bytesRead+min(f.reserved, f.partBytesMax) > f.bytesMax
}

// handleWatch handles the result of a partition's watch. It returns false if the batches are not
// needed.
func (f *fetch) handleWatch(shard core.ShardID, a *mail.Answer) bool {
	for i := range f.parts {
		p := &f.parts[i]
		if p.state != partWatched || p.partition.ID != a.Partition {
			continue
		}
		f.storeResult(p, shard, a)
		switch {
		case p.state == partDone && f.waiting:
			f.finish()
		case p.state == partEmpty && f.waiting && !f.session.watches.watch(p):
			f.polled = true
		}
		return true
	}
	return false
}

// drop releases the batches that the fetch has read, handing each back to the shard that owns it.
func (f *fetch) drop() {
	for i := range f.parts {
		p := &f.parts[i]
		f.session.reactor.Return(p.shard, p.batches)
		p.batches = nil
	}
}
