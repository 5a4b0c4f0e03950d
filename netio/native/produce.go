package native

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// produceHeadBytesMax limits the size of the PRODUCE fields that precede the batch, including any
// tagged fields.
const produceHeadBytesMax = 1 << 10

// produceHeadBytesMin is the size of those fields without any tag.
var produceHeadBytesMin = (&proto.ProduceRequest{}).HeadSize()

// parseProduce reads the fields before the batch, which are almost always complete in b, and
// resolves the batch's destination before the batch has arrived.
func (s *session) parseProduce(b []byte) []byte {
	in := &s.in
	head := &s.reactor.encode.produceRequest
	if len(in.body) == 0 && (len(b) >= produceHeadBytesMin || len(b) >= in.left) {
		n, err := s.decodeHead(head, b[:min(len(b), in.left)])
		switch {
		case err == nil:
			in.left -= n
			return s.beginBatch(head, b[n:])
		case !headShort(err) || len(b) >= min(in.left, produceHeadBytesMax):
			s.reject(in.header.RequestID, proto.AsError(err))
			in.skip()
			return b
		}
	}
	// The fields are split across reads.
	if in.body == nil {
		in.body = s.reactor.GetBuffer()
	}
	n := min(len(b), in.left, produceHeadBytesMax-len(in.body))
	in.body = append(in.body, b[:n]...)
	in.left -= n
	b = b[n:]
	if len(in.body) < produceHeadBytesMin && in.left > 0 {
		return b
	}
	used, err := s.decodeHead(head, in.body)
	if err != nil && headShort(err) && in.left > 0 && len(in.body) < produceHeadBytesMax {
		return b
	}
	body := in.body
	in.body = nil
	if err != nil {
		s.reject(in.header.RequestID, proto.AsError(err))
		in.skip()
	} else {
		// Buffered bytes after the fields belong to the batch.
		in.left += len(body) - used
		s.beginBatch(head, body[used:])
	}
	s.reactor.PutBuffer(body)
	return b
}

func headShort(err error) bool {
	var e *proto.DecodeError
	return errors.As(err, &e) && e.Short
}

// beginBatch starts ingesting the batch at the start of b, and returns the bytes after it.
func (s *session) beginBatch(head *proto.ProduceRequest, b []byte) []byte {
	in := &s.in
	in.acks = head.Acks
	size := in.left
	n := min(len(b), size)
	in.left -= n
	var to netio.Destination
	e := s.destination(&to, head)
	if e == nil {
		e = in.batch.Begin(&to, size, b)
	}
	s.ingested(e)
	return b[n:]
}

// destination authorizes a batch and fills in its destination. It writes through a pointer because
// returning the struct would copy it, and CPUs are slow to copy memory that they have just written.
func (s *session) destination(to *netio.Destination, head *proto.ProduceRequest) *proto.Error {
	if !head.Acks.Valid() {
		return proto.CodeInvalidRequest.Errorf("invalid acks %d: must be 0 (none) or 1 (durable)",
			uint8(head.Acks))
	}
	topic, partition, e := s.scope().Partition(head.TopicID, head.Partition)
	if e != nil {
		return e
	}
	if s.in.header.Command == proto.CommandMirror {
		if e = s.mirrorDestination(to, topic); e != nil {
			return e
		}
	}
	if head.Transaction != nil {
		if head.Acks != proto.AcksDurable {
			return proto.CodeInvalidRequest.Errorf("acks must be 1 (durable) in a transaction")
		}
		if to.Transaction, e = s.transactionOf(head.Transaction); e != nil {
			return e
		}
		to.Transaction.Replay = s.replayOf(head.Replay)
	}
	to.Topic, to.Partition = topic, partition
	to.Request = s.in.header.RequestID
	to.LeaderEpoch, to.Acks = core.LeaderEpoch(head.LeaderEpoch), head.Acks
	to.Wait = s.timeout(head.TimeoutMs)
	s.conn.Client.Produced(topic.Name)
	return nil
}

// parseBatch passes the next piece of a batch to netio.Ingest.
func (s *session) parseBatch(b []byte) []byte {
	n := min(len(b), s.in.left)
	s.in.left -= n
	s.ingested(s.in.batch.More(b[:n]))
	return b[n:]
}

// ingested updates the parser after a piece of a batch has been ingested or rejected.
func (s *session) ingested(e *proto.Error) {
	in := &s.in
	switch {
	case e != nil:
		s.reject(in.header.RequestID, e)
		in.skip()
	case in.left > 0:
		in.phase = phaseBatch
	default:
		in.phase = phaseHeader
		if in.acks == proto.AcksNone {
			// No response is expected, but an error from the shard still reaches the client.
			s.endPending(in.header.RequestID)
		}
	}
}
