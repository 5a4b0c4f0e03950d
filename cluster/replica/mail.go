package replica

import "github.com/pulsemq/pulsemq/cluster/link"

// mail is what is to be told to one shard, in order. Items of a kind that follow each other go in
// one message. What finds no credit stays; it is bounded by what there is to say about each
// partition.
type mail struct {
	body     []byte
	messages []message
}

// message is one message: it ends in the body where the next one begins.
type message struct {
	kind link.MessageKind
	end  int
}

// add appends an item that was appended to body.
func (m *mail) add(kind link.MessageKind, body []byte) {
	m.body = body
	if n := len(m.messages); n > 0 {
		l := &m.messages[n-1]
		start := 0
		if n > 1 {
			start = m.messages[n-2].end
		}
		if l.kind == kind && kind != messageTail && kind != messagePiece &&
			len(body)-start <= messageBytes {
			l.end = len(body)
			return
		}
	}
	m.messages = append(m.messages, message{kind, len(body)})
}

// send sends what there is credit for, and says whether that was all.
func (m *mail) send(to link.Address, send func(link.Address, link.MessageKind, []byte) bool) bool {
	if len(m.messages) == 0 {
		return true
	}
	sent, start := 0, 0
	for _, l := range m.messages {
		if !send(to, l.kind, m.body[start:l.end]) {
			break
		}
		sent, start = sent+1, l.end
	}
	if start == len(m.body) && cap(m.body) > copyBytesMax { // grown for a tail or a piece
		m.body, start = nil, 0
	}
	m.messages = append(m.messages[:0], m.messages[sent:]...)
	m.body = append(m.body[:0], m.body[start:]...)
	for i := range m.messages {
		m.messages[i].end -= start
	}
	return len(m.messages) == 0
}

func (m *mail) clear() { m.body, m.messages = m.body[:0], m.messages[:0] }
