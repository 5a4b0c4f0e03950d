package kafka

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// fetchTopicIDVersion is the first version of Fetch that identifies topics by ID.
const fetchTopicIDVersion = 13

// fetchDecoder is the position in a request, which may be decoded over several turns.
type fetchDecoder struct {
	reader
	topicsLeft, partitionsLeft int
	forgetting                 bool // it has reached the forgotten topics
}

// decodeHead reads the fields before the topics, and resets the Fetch.
func (f *fetch) decodeHead(x *exchange) {
	s := f.session
	r := reader{b: x.body}
	if x.version < 15 {
		r.i32() // replica
	}
	wait, bytesMin, bytesMax := int64(r.i32())*1e6, r.i32(), r.i32()
	isolation, id, epoch := r.i8(), int32(0), int32(epochNoSession)
	if x.version >= 7 {
		id, epoch = r.i32(), r.i32()
	}
	topics := r.length(x.flexible, 4)
	*f = fetch{session: s, header: x.header, number: x.number, serial: f.serial + 1,
		in:     fetchDecoder{reader: r, topicsLeft: topics},
		topics: f.topics[:0], parts: f.parts[:0], sets: f.sets, heads: f.heads[:0],
		splices: f.splices[:0], largestBefore: f.largest,
		fetchTerms: fetchTerms{metadata: s.reactor.View().Epoch(), permissions: s.conn.Permissions(),
			uncommitted: isolation == readUncommitted},
		wait:     min(max(wait, 0), s.reactor.settings.FetchWaitMax),
		bytesMax: s.responseBytes(bytesMax)}
	f.bytesMin = min(max(int(bytesMin), 0), f.bytesMax)
	if f.bytesMin == 0 {
		f.wait = 0
	}
	f.deadline = s.reactor.Uptime() + f.wait
	f.openSession(id, epoch)
}

// decode reads the topics and what follows them. It returns false if it has yielded or closed the
// connection.
func (f *fetch) decode() bool {
	s, in := f.session, &f.in
	for !in.short && !in.bad {
		if in.partitionsLeft > 0 {
			f.decodePartition()
		} else if in.topicsLeft > 0 {
			f.decodeTopic()
		} else if !in.forgetting && f.header.version >= 7 {
			in.forgetting, in.topicsLeft = true, in.length(f.header.flexible, 4)
		} else {
			f.decodeRack()
			break
		}
		if f.yields() {
			f.charge()
			return false
		}
	}
	// A full Fetch may have a truncated tail, for backward compatibility.
	if (in.short || in.bad) && (!in.forgetting || f.incremental) {
		s.end("malformed request", nil)
		return false
	}
	x := *s.exchanges.Front()
	s.reactor.PutBuffer(x.body) // it can be far larger than the request, and the wait can be long
	x.body, f.in, f.stage = nil, fetchDecoder{}, fetchWaiting

	c, size := &s.fetchSession, len(f.parts)
	if f.sessionID != 0 {
		if size = len(c.index); size == 0 {
			f.sessionID = 0 // an empty session ends without an error
			s.closeFetchSession()
		} else if c.terms != f.fetchTerms || size == 1 || f.wait == 0 || s.reactor.Phase() != netio.Serving {
			c.terms = f.fetchTerms
			if f.incremental {
				c.wakeAll()
			}
		}
	}
	f.alone, f.due = size == 1, f.due || size == 0
	return f.charge()
}

// responseBytes returns the maximum size of the records in a response.
func (s *session) responseBytes(requested int32) int {
	limit := min(max(int(requested), 1), s.reactor.settings.FetchBytesMax)
	if rate := s.conn.FetchQuota(); rate != 0 {
		return int(min(uint64(limit), rate))
	}
	return limit
}

func (f *fetch) decodeTopic() {
	s, in, flexible := f.session, &f.in, f.header.flexible
	authorize := !f.incremental && !in.forgetting
	if f.topic = (topicRef{}); f.header.version >= fetchTopicIDVersion {
		if copy(f.topic.id[:], in.take(len(f.topic.id))); authorize {
			f.authorized = s.topicByID(f.topic.id, proto.RightConsume)
		}
	} else {
		var topic *core.Topic
		if f.topic.name, topic = s.reactor.topic(in.text(flexible, fieldsBytesMax)); authorize {
			f.authorized = s.authorize(f.topic.name, topic, proto.RightConsume)
		}
	}
	in.topicsLeft, f.topicAdded = in.topicsLeft-1, false
	if in.partitionsLeft = in.length(flexible, 4); in.partitionsLeft <= 0 {
		in.tags(flexible)
	}
}

func (f *fetch) decodePartition() {
	c, in := &f.session.fetchSession, &f.in
	switch number := in.i32(); {
	case in.forgetting:
		if f.incremental && f.sessionID != 0 {
			c.forget(partitionKey{f.topic, number})
		}
	case f.sessionID != 0:
		position := in.position(&f.header)
		if slot := c.put(partitionKey{f.topic, number}, position); !f.incremental {
			c.take(slot, f.serial)
			f.addPart(number, position, slot)
		}
	case f.incremental: // its session is gone
		in.position(&f.header)
	default:
		f.addPart(number, in.position(&f.header), 0)
	}
	if in.partitionsLeft--; in.partitionsLeft == 0 {
		in.tags(f.header.flexible)
	}
}

// position reads the fields that follow a partition's number.
func (in *fetchDecoder) position(h *header) fetchPosition {
	size := 8 + 4 // the offset, and at the end the byte limit
	if h.version >= 5 {
		size += 8 // log start offset of a replica
	}
	if h.version >= 9 {
		size += 4 // leader epoch, at the start
	}
	if h.version >= 12 {
		size += 4 // epoch of the last record
	}
	p, b := fetchPosition{epoch: -1}, in.take(size)
	if b == nil {
		return p
	}
	if h.version >= 9 {
		p.epoch, b = int32(binary.BigEndian.Uint32(b)), b[4:]
	}
	p.offset = core.Offset(binary.BigEndian.Uint64(b))
	p.bytesMax = min(max(int(int32(binary.BigEndian.Uint32(b[len(b)-4:]))), 1), core.ResponseChunkBytesMax)
	in.tags(h.flexible)
	return p
}

// addPart adds a partition of f.topic to the Fetch.
func (f *fetch) addPart(number int32, position fetchPosition, slot int32) {
	s := f.session
	p := fetchPart{number: number, fetchPosition: position, slot: slot, bounds: unknownBounds}
	var e *proto.Error
	if p.partition, e = s.partition(f.authorized, number); p.partition != nil && p.offset >= 0 {
		e = nil // another node may lead it: see route
	} else if e == nil {
		e = errNegativeOffset
	}
	if e != nil {
		s.readFailed(f.topic, e)
		f.fail(&p, e)
	} else if earlier := s.watches.attach(&p); earlier != nil {
		p.topic = earlier.topic
		*earlier = p // as in Kafka, the last entry for a partition counts
		return
	}
	if !f.topicAdded {
		f.topics, f.topicAdded = append(f.topics, fetchTopic{topicRef: f.topic}), true
	}
	p.topic = int32(len(f.topics) - 1)
	f.topics[p.topic].parts++
	f.parts = append(f.parts, p)
}

var errNegativeOffset = &proto.Error{Code: proto.CodeOffsetOutOfRange,
	Text: "the offset must not be negative"}

// readFailed records that the client got an error instead of a topic's messages.
func (s *session) readFailed(topic topicRef, e *proto.Error) {
	if view := s.reactor.View(); topic.name != "" {
		s.conn.ReadFailed(view.TopicByName(topic.name), e.Code)
	} else {
		s.conn.ReadFailed(view.TopicByID(topic.id), e.Code)
	}
}
