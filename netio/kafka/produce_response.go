package kafka

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/netio"
)

// respondToProduce responds to a Produce request once every batch has a result.
func (s *session) respondToProduce(x *exchange) {
	b := s.conn.Head()
	start := len(b)
	w := writer{b: b, flexible: x.flexible}
	w.begin(x.header)
	w.length(len(x.topics))
	parts, hints := x.parts, hintWriter{session: s, enabled: x.version >= produceHintVersion}
	for i := range x.topics {
		t := &x.topics[i]
		w.text(t.name)
		w.length(t.parts)
		for j := range parts[:t.parts] {
			w.producePart(&parts[j], x.version)
			hints.partitionTags(&w, 0, parts[j].hint)
		}
		parts = parts[t.parts:]
		w.tags()
	}
	if x.version >= 1 {
		w.i32(int32(x.throttleMs))
	}
	hints.responseTags(&w)
	binary.BigEndian.PutUint32(w.b[start:], uint32(len(w.b)-start-4))
	s.conn.SendRecords(w.b, netio.Records{})
}

func (w *writer) producePart(p *producePart, version int16) {
	w.i32(p.number)
	w.i16(int16(p.code))
	w.i64(p.baseOffset)
	if version >= 2 {
		w.i64(p.appendTime)
	}
	if version >= 5 {
		w.i64(p.logStartOffset)
	}
	if version >= 8 {
		w.length(len(p.keyless))
		for _, index := range p.keyless {
			w.i32(index)
			w.text("a compacted topic requires every record to have a key")
			w.tags()
		}
		if p.text == "" {
			w.null()
		} else {
			w.text(p.text)
		}
	}
}
