package replica

import "github.com/pulsemq/pulsemq/cluster/link"

// outbox is the ordered queue of messages to one shard. Consecutive items of one kind share a
// message. Messages stay queued while there is no credit. The queue is bounded because each
// partition has only a limited number of items to send.
type outbox struct {
	body     []byte
	messages []message
}

// message marks where a message ends in outbox.body, which is where the next one begins.
type message struct {
	kind link.MessageKind
	end  int
}

// add queues an item. The caller appends the encoded item to m.body and passes the result as body.
func (m *outbox) add(kind link.MessageKind, body []byte) {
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

// send sends as many messages as the credit allows and reports whether all were sent.
func (m *outbox) send(to link.Address, send func(link.Address, link.MessageKind, []byte) bool) bool {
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
	if start == len(m.body) && cap(m.body) > readBytesMax { // grown for a tail or a piece
		m.body, start = nil, 0
	}
	m.messages = append(m.messages[:0], m.messages[sent:]...)
	m.body = append(m.body[:0], m.body[start:]...)
	for i := range m.messages {
		m.messages[i].end -= start
	}
	return len(m.messages) == 0
}

func (m *outbox) clear() { m.body, m.messages = m.body[:0], m.messages[:0] }
