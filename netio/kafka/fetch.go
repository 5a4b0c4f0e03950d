package kafka

import (
	"encoding/binary"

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
//	several          each is read without waiting; when none has records, each that is not
//	                 watched yet is, and the first that has some ends the wait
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
	gaps      mail.Gaps

	code                          code
	highWatermark, logStartOffset core.Offset
	shard                         core.ShardID
	batches                       *mail.Batches
}

// cut is where the records of a part stand in an answer.
type cut struct{ at, part int }

var _ call = (*fetch)(nil)

// begin takes a FETCH.
func (f *fetch) begin(x *exchange) {
	s := f.session
	if !f.parse(x) {
		s.end("a request does not follow the protocol", nil)
		return
	}
	if !s.consuming {
		s.consuming = true
		s.reactor.Stats.Consumers++
	}
	s.call = f
	f.resume()
}

// parse reads the request. What stands behind the partitions is about sessions of fetches, which
// are not offered, and racks.
func (f *fetch) parse(x *exchange) bool {
	s := f.session
	settings := &s.reactor.settings
	r := reader{b: x.body}
	version, flexible := x.version, x.flexible
	if version < 15 {
		r.i32() // replica
	}
	wait, bytesMin, bytesMax := int64(r.i32())*1e6, r.i32(), r.i32()
	r.i8() // isolation: without transactions there is one
	if version >= 7 {
		r.i64() // session and its epoch
	}
	least := max(f.largest, readBytesMin)
	*f = fetch{session: s, header: x.header, number: x.number, topics: f.topics[:0],
		parts: f.parts[:0], heads: f.heads[:0], cuts: f.cuts[:0],
		wait:     min(max(wait, 0), settings.FetchWaitMax),
		bytesMax: s.answerBytes(bytesMax)}
	f.bytesMin = min(max(int(bytesMin), 0), f.bytesMax)
	for n := r.length(flexible, 4); n > 0 && !r.short && !r.bad; n-- {
		f.parseTopic(&r, version, flexible)
	}
	f.share = min(max(f.bytesMax/max(len(f.parts), 1), least), core.AnswerChunkBytesMax)
	f.deadline = s.reactor.Awake() + f.wait
	return !r.short && !r.bad
}

// answerBytes is how many bytes of records an answer may have.
func (s *session) answerBytes(asked int32) int {
	most := min(max(int(asked), 1), s.reactor.settings.FetchBytesMax)
	if rate := s.conn.FetchQuota(); rate != 0 {
		return int(min(uint64(most), rate))
	}
	return most
}

func (f *fetch) parseTopic(r *reader, version int16, flexible bool) {
	s := f.session
	var t fetchTopic
	var topic judged
	if version >= 13 {
		copy(t.id[:], r.take(len(t.id)))
		topic = s.topicByID(t.id, proto.RightConsume)
	} else {
		t.name, topic.Topic = s.reactor.topic(r.text(flexible, fieldsBytesMax))
		topic = s.judge(t.name, topic.Topic, proto.RightConsume)
	}
	for n := r.length(flexible, 4); n > 0 && !r.short && !r.bad; n-- {
		p := fetchPart{number: r.i32(), epoch: -1, highWatermark: -1, logStartOffset: -1,
			gaps: gapsFor(version)}
		if version >= 9 {
			p.epoch = r.i32()
		}
		p.offset = core.Offset(r.i64())
		if version >= 12 {
			r.i32() // epoch of the last record
		}
		if version >= 5 {
			r.i64() // log start offset of a replica
		}
		p.bytesMax = max(int(r.i32()), 1)
		r.tags(flexible)
		var e *proto.Error
		if p.partition, e = s.partition(topic, p.number); e == nil && p.offset < 0 {
			e = errNegativeOffset
		}
		if e != nil {
			f.fail(&p, e)
		}
		f.parts = append(f.parts, p)
		t.parts++
	}
	r.tags(flexible)
	f.topics = append(f.topics, t)
}

// gapsFor allows for clients that mistake batches without records. After an answer of only such,
// kafkajs asks for the same offset again, and kafka-go, whose readers send version 10 at most,
// returns to the log's start.
func gapsFor(version int16) mail.Gaps {
	if version <= 10 {
		return mail.GapsHidden
	}
	return mail.GapsSkipped
}

var errNegativeOffset = &proto.Error{Code: proto.CodeOffsetOutOfRange,
	Text: "an offset is not negative"}

// fail ends a part with an error. What passes by itself is answered as if there were no records:
// clients know no such error here.
func (f *fetch) fail(p *fetchPart, e *proto.Error) {
	f.session.reactor.Stats.Fail(e.Code)
	p.state = partOver
	if e.Code == proto.CodeOverloaded || e.Code == proto.CodeTimedOut {
		f.delay = max(f.delay, e.WaitMs)
		return
	}
	p.code = codeOf(e)
}

// resume reads the next partitions, answers, or begins to wait.
func (f *fetch) resume() {
	s := f.session
	if s.reactor.Phase() != netio.Serving || f.full {
		f.finish() // what it waits for may never come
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
		if p.state != partUnread || len(f.parts) > 1 && s.watches.covers(p) {
			continue
		}
		most := min(p.bytesMax, f.share, f.bytesMax-f.found-f.reserved)
		if f.found >= f.bytesMax {
			break // full: the client asks for the others again
		}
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
	if over {
		f.finish()
		return
	}
	f.waiting = true
	for i := range f.parts {
		if p := &f.parts[i]; p.state == partEmpty && !s.watches.watch(p) {
			f.polled = true
		}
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
	if len(f.parts) == 1 && f.wait > 0 {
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
		LeaderEpoch: believedEpoch(p.partition, p.epoch),
		Offset:      p.offset, RecordsMax: uint32(s.reactor.settings.FetchRecordsMax),
		Received: s.reactor.Now(), Gaps: p.gaps,
	}
}

// answer takes what was read of a part.
func (f *fetch) answer(shard core.ShardID, part int, a *mail.Answer) {
	core.Assert(part < len(f.parts) && f.parts[part].state == partReading && !a.More,
		"what is read of a partition for FETCH comes in one piece")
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
	if a.Batches == nil {
		return
	}
	first, _, _ := proto.NextBatch(a.Batches.Slices[0])
	p.state, f.largest = partOver, max(f.largest, len(first))
	// A shard sends one batch however large it is. An answer may do that only with its first.
	if f.found > 0 && f.found+a.Batches.Bytes > f.bytesMax {
		f.session.reactor.Return(shard, a.Batches)
		f.full = true
		return
	}
	p.shard, p.batches = shard, a.Batches
	f.found += a.Batches.Bytes
	f.full = f.full || f.found+min(f.reserved, f.share) > f.bytesMax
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

// finish sends the answer. What is still being read goes back to its shard when it comes.
func (f *fetch) finish() {
	s := f.session
	w := writer{b: f.heads[:0], flexible: f.header.flexible}
	w.begin(f.header)
	w.i32(int32(f.delay))
	if f.header.version >= 7 {
		w.i16(int16(codeNone))
		w.i32(0) // no session: the client names all partitions each time
	}
	w.length(len(f.topics))
	parts := 0
	for i := range f.topics {
		t := &f.topics[i]
		if f.header.version >= 13 {
			w.b = append(w.b, t.id[:]...)
		} else {
			w.text(t.name)
		}
		w.length(t.parts)
		for range t.parts {
			f.writePart(&w, parts)
			parts++
		}
		w.tags()
	}
	w.tags()
	binary.BigEndian.PutUint32(w.b, uint32(len(w.b)-4+f.found))
	f.heads = w.b
	from := 0
	for _, c := range f.cuts {
		p := &f.parts[c.part]
		s.conn.SendRecords(append(s.conn.Head(), w.b[from:c.at]...),
			netio.Records{Shard: p.shard, Batches: p.batches})
		p.batches, from = nil, c.at
	}
	if from < len(w.b) {
		s.conn.SendRecords(append(s.conn.Head(), w.b[from:]...), netio.Records{})
	}
	if cap(f.parts) > fetchPartsKeep {
		f.parts, f.topics, f.heads, f.cuts = nil, nil, nil, nil
	}
	s.call = nil
	s.answered()
}

func (f *fetch) writePart(w *writer, part int) {
	p, version := &f.parts[part], f.header.version
	w.i32(p.number)
	w.i16(int16(p.code))
	w.i64(int64(p.highWatermark))
	w.i64(int64(p.highWatermark)) // the last stable offset: there are no transactions
	if version >= 5 {
		w.i64(int64(p.logStartOffset))
	}
	w.length(0) // aborted transactions
	if version >= 11 {
		w.i32(-1) // no better replica
	}
	if p.batches == nil {
		w.length(0)
	} else {
		w.length(p.batches.Bytes)
		f.cuts = append(f.cuts, cut{len(w.b), part})
	}
	w.tags()
}

// drop gives back what was found.
func (f *fetch) drop() {
	for i := range f.parts {
		p := &f.parts[i]
		f.session.reactor.Return(p.shard, p.batches)
		p.batches = nil
	}
}
