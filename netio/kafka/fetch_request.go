package kafka

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// parse reads the request. Fetch sessions are not offered, so their fields are skipped.
func (f *fetch) parse(x *exchange) bool {
	s := f.session
	settings := &s.reactor.settings
	r := reader{b: x.body}
	version, flexible := x.version, x.flexible
	if version < 15 {
		r.i32() // replica
	}
	wait, bytesMin, bytesMax := int64(r.i32())*1e6, r.i32(), r.i32()
	isolation := r.i8()
	if version >= 7 {
		r.i64() // session and its epoch
	}
	*f = fetch{session: s, header: x.header, number: x.number, serial: f.serial + 1,
		topics: f.topics[:0], parts: f.parts[:0], sets: f.sets, heads: f.heads[:0],
		splices: f.splices[:0], largestBefore: f.largest, uncommitted: isolation == readUncommitted,
		wait:     min(max(wait, 0), settings.FetchWaitMax),
		bytesMax: s.responseBytes(bytesMax)}
	f.bytesMin = min(max(int(bytesMin), 0), f.bytesMax)
	if f.bytesMin == 0 {
		f.wait = 0
	}
	for n := r.length(flexible, 4); n > 0 && !r.short && !r.bad; n-- {
		f.parseTopic(&r, version, flexible)
	}
	rest := r // accept a truncated tail, for backward compatibility
	rack := f.parseRack(&rest)
	for i := range f.parts {
		p := &f.parts[i]
		if p.state == partUnknown {
			f.route(p, rack)
		}
		if p.state == partUnknown && !f.useWatch(p) {
			f.unknown++
		}
	}
	f.deadline, f.due = s.reactor.Uptime()+f.wait, f.due || len(f.parts) == 0
	return !r.short && !r.bad
}

// responseBytes returns the maximum size of the records in a response.
func (s *session) responseBytes(requested int32) int {
	limit := min(max(int(requested), 1), s.reactor.settings.FetchBytesMax)
	if rate := s.conn.FetchQuota(); rate != 0 {
		return int(min(uint64(limit), rate))
	}
	return limit
}

func (f *fetch) parseTopic(r *reader, version int16, flexible bool) {
	s := f.session
	var t fetchTopic
	var topic authorizedTopic
	if version >= 13 {
		copy(t.id[:], r.take(len(t.id)))
		topic = s.topicByID(t.id, proto.RightConsume)
	} else {
		t.name, topic.Topic = s.reactor.topic(r.text(flexible, fieldsBytesMax))
		topic = s.authorize(t.name, topic.Topic, proto.RightConsume)
	}
	for n := r.length(flexible, 4); n > 0 && !r.short && !r.bad; n-- {
		p := fetchPart{number: r.i32(), epoch: -1, bounds: unknownBounds}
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
		p.bytesMax = min(max(int(r.i32()), 1), core.ResponseChunkBytesMax)
		r.tags(flexible)
		var e *proto.Error
		if p.partition, e = s.partition(topic, p.number); p.partition != nil && p.offset >= 0 {
			e = nil // another node may lead it: see route
		} else if e == nil {
			e = errNegativeOffset
		}
		if e != nil {
			f.fail(&p, e)
		} else if earlier := s.watches.attach(&p); earlier != nil {
			*earlier = p // as in Kafka, the last entry for a partition counts
			continue
		}
		f.parts = append(f.parts, p)
		t.parts++
	}
	r.tags(flexible)
	if t.parts > 0 {
		f.topics = append(f.topics, t)
	}
}

var errNegativeOffset = &proto.Error{Code: proto.CodeOffsetOutOfRange,
	Text: "the offset must not be negative"}
