package kafka

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/netio"
)

// splice is the position in a response at which one partition's records are inserted.
type splice struct{ at, part int }

// finish builds and sends the response, which can take several turns. If a read is still in flight, it
// takes only one, and the read's batches are handed back to the shard when they arrive.
func (f *fetch) finish() {
	s := f.session
	if f.stage != fetchResponding {
		f.stage = fetchResponding
		f.trim()
	}
	for f.sessionID != 0 && f.settled < len(f.parts) {
		f.settle(&f.parts[f.settled])
		if f.settled++; f.inFlight == 0 && f.yields() {
			return
		}
	}
	f.noteRouting()
	w := writer{b: f.heads, flexible: f.header.flexible}
	if len(w.b) == 0 {
		if f.code != codeNone {
			f.discardParts()
		}
		f.writeHead(&w)
	}
	for f.written < len(f.parts) {
		f.writePart(&w, f.written)
		if f.written++; f.inFlight == 0 && f.yields() {
			f.heads = w.b
			return
		}
	}
	f.hints.responseTags(&w)
	binary.BigEndian.PutUint32(w.b, uint32(len(w.b)-4+f.bytesRead))
	f.heads = w.b
	from := 0
	for _, c := range f.splices {
		p := &f.parts[c.part]
		s.conn.SendRecords(append(s.conn.Head(), w.b[from:c.at]...),
			netio.Records{Shard: p.shard, Batches: p.batches})
		p.batches, from = nil, c.at
		if f.sessionID != 0 { // the partitions that got no room come first next time
			s.fetchSession.move(p.slot, pendingList)
		}
	}
	if from < len(w.b) {
		s.conn.SendRecords(append(s.conn.Head(), w.b[from:]...), netio.Records{})
	}
	f.shrink()
	s.call = nil
	s.finishExchange()
}

// trim drops the batches that exceed the response's limit, because a shard returns at least one
// batch per read, however large. As in Kafka, the first partition with records keeps them, so that
// a large batch can't block its partition.
func (f *fetch) trim() {
	if f.bytesRead <= f.bytesMax {
		return
	}
	f.bytesRead = 0
	for i := range f.parts {
		switch p := &f.parts[i]; {
		case p.batches == nil:
		case f.bytesRead == 0 || f.bytesRead+p.batches.Bytes <= f.bytesMax:
			f.bytesRead += p.batches.Bytes
		default:
			f.session.reactor.Return(p.shard, p.batches)
			p.batches = nil
		}
	}
}

// discardParts empties the response, because one with a session error must list no partitions.
func (f *fetch) discardParts() {
	f.drop()
	clear(f.topics)
	f.topics, f.parts, f.omittedTopics, f.bytesRead = f.topics[:0], f.parts[:0], 0, 0
}

func (f *fetch) writeHead(w *writer) {
	w.begin(f.header)
	w.i32(int32(f.throttleMs))
	if f.header.version >= 7 {
		w.i16(int16(f.code))
		w.i32(f.sessionID)
	}
	w.length(len(f.topics) - f.omittedTopics)
	f.hints = hintWriter{session: f.session, enabled: f.header.version >= fetchHintVersion}
}

// writePart writes a part, and the start or end of its topic if it is the first or last one.
func (f *fetch) writePart(w *writer, part int) {
	p, version := &f.parts[part], f.header.version
	if p.omitted {
		return
	}
	t := &f.topics[p.topic]
	if !t.begun {
		if t.begun = true; version >= fetchTopicIDVersion {
			w.b = append(w.b, t.id[:]...)
		} else {
			w.text(t.name)
		}
		w.length(t.parts)
	}
	b := binary.BigEndian.AppendUint32(w.b, uint32(p.number)) // a local slice is faster than w's methods
	b = binary.BigEndian.AppendUint16(b, uint16(p.code))
	b = binary.BigEndian.AppendUint64(b, uint64(p.bounds.highWatermark))
	b = binary.BigEndian.AppendUint64(b, uint64(p.bounds.stable))
	if version >= 5 {
		b = binary.BigEndian.AppendUint64(b, uint64(p.bounds.start))
	}
	w.b = b
	w.length(0) // no aborted transactions, because the shard has removed their records
	if p.redirected {
		w.i32(int32(p.preferred))
	} else if version >= 11 {
		w.i32(-1) // no preferred read replica
	}
	if p.batches == nil {
		w.length(0)
	} else {
		w.length(p.batches.Bytes)
		f.splices = append(f.splices, splice{len(w.b), part})
	}
	f.hints.partitionTags(w, 1, p.hint)
	if t.parts--; t.parts == 0 {
		w.tags()
	}
}
