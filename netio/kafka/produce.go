package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// produceTopic is a topic in a Produce request, with the number of partitions received so far.
type produceTopic struct {
	name  string
	topic authorizedTopic
	parts int
}

// producePart is the result for one batch.
type producePart struct {
	number         int32
	code           code
	tracked        bool // its result matters to session.firstBatches
	baseOffset     int64
	appendTime     int64
	logStartOffset int64
	text           string
	bytes          int
	keyless        mail.Keyless
	hint           leaderHint
}

const (
	acksAll    = -1
	acksNone   = 0
	acksLeader = 1
)

// produceNewEpochVersion is the first version of Produce whose transactional producers get a new
// epoch for every transaction (KIP-890). Their sequences therefore always start at 0.
const produceNewEpochVersion = 12

// parseProduce reads PRODUCE up to its topics.
func (s *session) parseProduce(r *reader) {
	in := &s.in
	h := &in.header
	var transaction []byte // Kafka accepts "" for plain batches
	if h.version >= 3 {
		transaction = r.text(h.flexible, fieldsBytesMax)
	}
	acks, timeout := r.i16(), r.i32()
	topics := r.length(h.flexible, 4)
	if r.short || r.bad {
		return
	}
	if !s.producing {
		s.producing = true
		s.reactor.Stats.Producers++
	}
	in.rejection, in.to.Transaction = nil, nil
	switch {
	case len(transaction) > 0 && acks != acksAll:
		in.rejection = errTransactionAcks
	case len(transaction) > 0:
		if s.transaction == nil || s.transaction.ID != string(transaction) {
			s.transaction = &mail.Transaction{ID: string(transaction)}
		}
		in.rejection, in.to.Transaction = s.allowTransaction(s.transaction.ID, proto.RightProduce), s.transaction
	case acks < acksAll || acks > acksLeader:
		in.rejection = errAcks
	}
	if in.exchange = s.begin(*h); in.exchange == nil {
		return
	}
	// Shards acknowledge even with acks=0, which provides the backpressure on the producer.
	in.exchange.noResponse = acks == acksNone
	in.exchange.transactional = len(transaction) > 0
	in.to.Acks, in.to.Wait = proto.AcksDurable, int64(timeout)*1e6
	if timeout <= 0 {
		in.to.Wait = s.reactor.settings.RequestTimeout
	}
	in.to.LeaderEpoch, in.to.RepairTime, in.to.TrustTime = -1, true, s.exactTimes
	in.topicsLeft, in.partsLeft, in.tags = max(topics, 0), 0, 0
	if in.topicsLeft == 0 {
		in.tags = 1
	}
	in.phase = phaseFields
}

// parseFields reads the fields between batches: any trailing tags, and then the next topic, the
// next partition, or the end of the request.
func (s *session) parseFields(r *reader) {
	in := &s.in
	flexible := in.header.flexible
	for range in.tags {
		r.tags(flexible)
	}
	switch {
	case in.partsLeft > 0:
		number, size := r.i32(), r.length(flexible, 4)
		if r.short || r.bad {
			return
		}
		in.partsLeft--
		s.beginPart(number, size)
	case in.topicsLeft > 0:
		name, parts := r.text(flexible, fieldsBytesMax), r.length(flexible, 4)
		if r.short || r.bad {
			return
		}
		in.topicsLeft--
		in.partsLeft = max(parts, 0)
		known, topic := s.reactor.topic(name)
		in.topic.name, in.topic.topic = known, s.authorize(known, topic, proto.RightProduce)
		if in.topic.topic.err == nil {
			s.conn.Client.Produced(in.topic.name)
		}
		in.exchange.topics = append(in.exchange.topics, in.topic)
		if s.countPart(); in.topic.topic.err != nil || parts <= 0 { // not covered by the batch window
			s.holdFor(in.exchange, entryBytes+len(name))
		}
	default:
		if r.short || r.bad {
			return
		}
		if r.at != in.left {
			r.bad = true
			return
		}
		in.exchange.arrived = true
		in.exchange = nil
		in.phase = phaseHeader
		return
	}
	in.tags = 0
	if in.partsLeft == 0 { // the topic's tags, and after the last topic, the request's
		in.tags++
		if in.topicsLeft == 0 {
			in.tags++
		}
	}
	if in.phase == phaseBatch {
		in.tags++ // the partition's tags
	}
}

// beginPart resolves the destination of a batch of size bytes.
func (s *session) beginPart(number int32, size int) {
	in := &s.in
	in.phase, in.batchLeft, in.batchStarted, in.skipping = phaseBatch, max(size, 0), false, false
	x := in.exchange
	in.headBytes, in.to.AnySequence = 0, in.to.Transaction == nil || x.version < produceNewEpochVersion
	in.to.Request = requestID(x.number, len(x.parts))
	x.parts = append(x.parts, producePart{number: number, bytes: size, baseOffset: -1,
		appendTime: -1, logStartOffset: -1})
	x.topics[len(x.topics)-1].parts++
	if s.countPart(); s.ended {
		return
	}
	e := in.rejection
	if e == nil {
		// Authorize each batch, because a permission can be revoked in the middle of a request.
		if in.topic.topic.err == nil {
			in.topic.topic = s.authorize(in.topic.name, in.topic.topic.Topic, proto.RightProduce)
		}
		in.to.Topic = in.topic.topic.Topic
		in.to.Partition, e = s.partition(in.topic.topic, number)
	}
	if e == nil && size <= 0 {
		e = proto.CodeCorruptBatch.Errorf("the request has no records for the partition")
	}
	if e != nil {
		s.rejectBatch(e)
	}
}

// parseBatch passes the next piece of a batch to Ingest. An empty batch ends immediately.
func (s *session) parseBatch(b []byte) []byte {
	in := &s.in
	if in.batchLeft > in.left {
		s.end("a batch extends past the end of the request", nil)
		return nil
	}
	n := min(len(b), in.batchLeft)
	in.batchLeft -= n
	in.left -= n
	s.trackBatchHeader(b[:n])
	if !in.skipping && n > 0 {
		var e *proto.Error
		if in.batchStarted {
			e = in.batch.More(b[:n])
		} else {
			in.batchStarted = true
			e = in.batch.Begin(&in.to, in.batchLeft+n, b)
		}
		if e != nil {
			s.rejectBatch(s.explainOldFormat(e))
			if in.batch.Corrupt && !s.ended {
				// The checksum failed, so return CORRUPT_MESSAGE. Clients retry that code, unlike
				// the one for a malformed batch.
				in.exchange.parts[len(in.exchange.parts)-1].code = codeCorruptMessage
			}
		}
	}
	if in.batchLeft == 0 {
		if !in.skipping {
			in.exchange.waiting++
			s.addUnacked(in.exchange.parts[len(in.exchange.parts)-1].bytes)
		}
		in.phase = phaseFields
	}
	return b[n:]
}

// rejectBatch fails a batch before it reaches a shard, and skips its remaining bytes.
func (s *session) rejectBatch(e *proto.Error) {
	in := &s.in
	in.skipping = true
	s.failPart(in.exchange, len(in.exchange.parts)-1, e)
}

func (s *session) failPart(x *exchange, part int, e *proto.Error) {
	s.reactor.Stats.Fail(e.Code)
	s.conn.Client.Failed(e.Code)
	if x.noResponse { // with acks=0, Kafka signals errors by disconnecting
		s.end("a batch sent with acks=0 was rejected", e)
		return
	}
	p := &x.parts[part]
	p.code, p.text, p.hint = codeForVersion(codeOf(e), x.header), e.Text, hintOf(e)
	if len(p.keyless) > 0 {
		p.code = codeInvalidRecord
	}
	if e.Code == proto.CodeUnknownProducer && x.transactional {
		// Without a log start offset, Java would resend the batch until it times out.
		p.code, p.logStartOffset = codeUnknownProducerID, 0
	}
	x.throttleMs = max(x.throttleMs, e.WaitMs)
	s.holdFor(x, entryBytes*(1+len(p.keyless))+len(e.Text))
}

// produced records a shard's result for a batch.
func (s *session) produced(x *exchange, part int, a *mail.Response) {
	core.Assert(part < len(x.parts) && x.waiting > 0, "a batch must get only one response")
	x.waiting--
	s.addUnacked(-x.parts[part].bytes)
	if a.Err != nil {
		x.parts[part].keyless, _ = a.Body.(mail.Keyless)
		s.failPart(x, part, a.Err)
		return
	}
	s.forgetFirstBatch(x, part)
	p := &x.parts[part]
	p.baseOffset, p.appendTime, p.logStartOffset = int64(a.Offset), a.Timestamp,
		int64(a.LogStartOffset)
}
