package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// readsMax bounds the partitions that one FETCH reads at a time.
	readsMax = 64

	// readBytesMin is the least that a partition is asked for among many.
	readBytesMin = 64 << 10

	// fetchPartsKeep is how many partitions the next FETCH finds memory for.
	fetchPartsKeep = 1024
)

// fetch is the FETCH that is being answered. Clients ask for many partitions at once and want to
// wait until one of them has records:
//
//	one partition    the shard waits, for as many bytes as the client wants
//	several          each is read without waiting; those without records are watched from then
//	                 on, and the first that has some ends the wait
//
// What is found is held until the whole answer is known, because its size comes first. So one
// answer has at most as many bytes as the shards lend to one connection.
type fetch struct {
	session *session
	header  header
	number  uint32 // of the exchange

	topics []fetchTopic
	parts  []fetchPart
	next   int // part to be read

	inFlight int // parts that are being read
	reserved int // bytes that these may find
	found    int // bytes
	bytesMax int
	share    int // what one partition is asked for at most
	bytesMin int
	full     bool // nothing more fits the answer
	largest  int  // batch at the beginning of what was read; the next FETCH leaves room for such

	described  int // parts before it have their high watermark, or were asked for it
	describing int // parts that were asked and have not answered

	waiting  bool
	deadline int64 // Awake, of the wait
	wait     int64
	polled   bool // there are partitions without a watch: they are read again now and then
	delay    uint32

	heads []byte // the answer without its records
	cuts  []cut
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
	// partOver has records or an error: the answer need not wait any longer.
	partOver
)

type fetchPart struct {
	partition *core.TopicPartition
	number    int32
	epoch     int32 // of the leader, as the client believes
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

// begin takes a FETCH.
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

// fail ends a part with an error. What passes by itself is answered as if there were no records:
// clients know no such error here.
func (f *fetch) fail(p *fetchPart, e *proto.Error) {
	f.session.reactor.Stats.Fail(e.Code)
	p.state = partOver
	if e.Code == proto.CodeOverloaded || e.Code == proto.CodeTimedOut {
		f.delay = max(f.delay, e.WaitMs)
		return
	}
	p.code, p.hint = codeOf(e), fetchHint(p, e)
}

// resume reads the next partitions, answers, or begins to wait.
func (f *fetch) resume() {
	s := f.session
	if s.reactor.Phase() != netio.Serving {
		f.finish() // what it waits for may never come
		return
	}
	if f.full {
		f.describeRest()
		return
	}
	if f.waiting {
		switch {
		case s.reactor.Awake() >= f.deadline:
			f.finish()
			return
		case !f.polled:
			return
		}
		f.lookAgain()
	}
	for ; f.next < len(f.parts); f.next++ {
		p := &f.parts[f.next]
		if p.state != partUnread {
			continue
		}
		most := min(p.bytesMax, f.share, f.bytesMax-f.found-f.reserved)
		if most <= 0 || f.inFlight >= readsMax {
			return
		}
		if !f.read(f.next, most) {
			if f.inFlight == 0 {
				s.conn.AwaitTurn()
			}
			return
		}
	}
	if f.inFlight > 0 {
		return
	}
	over := f.wait == 0 || f.found > 0 || len(f.parts) <= 1
	for i := range f.parts {
		over = over || f.parts[i].state == partOver
	}
	// Also beside a partition with records: else the idle ones would be read for each answer.
	for i := 0; i < len(f.parts) && len(f.parts) > 1 && f.wait > 0; i++ {
		if p := &f.parts[i]; p.state == partEmpty && !s.watches.watch(p) {
			f.polled = true
		}
	}
	if f.waiting = !over; over {
		f.finish()
	}
}

// describeRest answers when the partitions that found no room have told their high watermarks:
// clients compute their lag from them, and take a partition without one for read to its end.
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
		if !s.conn.Ask(s.reactor.Shard(q.Partition), &q) {
			break // the records matter more
		}
		f.describing++
	}
	if f.describing == 0 {
		f.finish()
	}
}

// lookAgain has the partitions read that could not be watched.
func (f *fetch) lookAgain() {
	f.waiting, f.polled, f.next = false, false, 0
	for i := range f.parts {
		if f.parts[i].state == partEmpty {
			f.parts[i].state = partUnread
		}
	}
}

// read asks for the records of a part. It returns false when there is no room for the request.
func (f *fetch) read(part, most int) bool {
	s, p := f.session, &f.parts[part]
	q := fetchRequest(s, p)
	q.ID, q.BytesMax = requestID(f.number, part), uint32(most)
	if p.preferred != 0 {
		q.BytesMax = 1 // the records are not sent
	} else if len(f.parts) == 1 && f.wait > 0 {
		q.BytesMin, q.Wait = uint32(min(f.bytesMin, most)), f.wait
	}
	if !s.conn.Ask(s.reactor.Shard(p.partition.ID), &q) {
		return false
	}
	p.state = partReading
	f.inFlight++
	f.reserved += most
	p.bytesMax = most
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

// answer takes what was read of a part.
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
	f.take(p, shard, a)
	f.resume()
}

// take stores what a shard says about a part.
func (f *fetch) take(p *fetchPart, shard core.ShardID, a *mail.Answer) {
	if a.Err != nil {
		f.session.reactor.Return(shard, a.Batches)
		f.fail(p, a.Err)
		return
	}
	p.state, p.highWatermark, p.logStartOffset = partEmpty, a.HighWatermark, a.LogStartOffset
	if p.preferred != 0 {
		f.session.reactor.Return(shard, a.Batches)
		f.session.redirects.note(p.partition.ID, f.session.reactor.Awake())
		p.state, p.redirected = partOver, true
		return
	}
	if a.Batches == nil {
		return
	}
	first, _, _ := proto.NextBatch(a.Batches.Slices[0])
	p.state, f.largest = partOver, max(f.largest, len(first))
	// A shard sends one batch however large it is. An answer may do that only with its first.
	if f.full || f.found > 0 && f.found+a.Batches.Bytes > f.bytesMax {
		f.session.reactor.Return(shard, a.Batches)
		f.full = true
		return
	}
	p.shard, p.batches = shard, a.Batches
	f.found += a.Batches.Bytes
	f.full = f.found >= f.bytesMax || f.found+min(f.reserved, f.share) > f.bytesMax
}

// woken takes what the watch of a partition says. It returns false when the batches are not wanted.
func (f *fetch) woken(shard core.ShardID, a *mail.Answer) bool {
	for i := range f.parts {
		p := &f.parts[i]
		if p.state != partWatched || p.partition.ID != a.Partition {
			continue
		}
		f.take(p, shard, a)
		switch {
		case p.state == partOver && f.waiting:
			f.finish()
		case p.state == partEmpty && f.waiting && !f.session.watches.watch(p):
			f.polled = true
		}
		return true
	}
	return false
}

// drop gives back what was found.
func (f *fetch) drop() {
	for i := range f.parts {
		p := &f.parts[i]
		f.session.reactor.Return(p.shard, p.batches)
		p.batches = nil
	}
}
