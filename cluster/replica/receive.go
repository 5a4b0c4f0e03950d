package replica

import (
	"fmt"

	"github.com/pulsemq/pulsemq/cluster/link"
)

// Message handles a message from another shard. It returns an error if the message is malformed.
func (r *Replicator) Message(m *link.Message) error {
	c := r.contact(m.From)
	c.node.heard = r.now
	switch m.Kind {
	case messageAsk:
		return each(m.Body, parseAsk, func(a ask) { r.asked(c, a) })
	case messageAnswer:
		for body := m.Body; len(body) > 0; {
			var err error
			if body, err = parseAnswer(&r.heard, body); err != nil {
				return err
			}
			r.answered(c.Node, &r.heard)
		}
		return nil
	case messageCopy:
		return each(m.Body, parseStretch, func(s stretch) { r.copyAsked(c, s) })
	case messageTail:
		s, frames, err := parseStretch(m.Body)
		if err == nil {
			r.tail(c.Node, s, frames)
		}
		return err
	case messageOffer:
		return each(m.Body, parseStretch, func(s stretch) { r.offered(c, s) })
	case messageWant:
		return each(m.Body, parseWant, func(w want) { r.pieceAsked(c, w) })
	case messagePiece:
		w, piece, err := parseWant(m.Body)
		if err != nil {
			return err
		}
		return r.piece(c, w, piece)
	case messageDamaged:
		return each(m.Body, parseDamage, func(d damage) { r.damageReported(c, d) })
	case messageIntact:
		return each(m.Body, parseDamage, func(d damage) { r.intact(c, d) })
	case messageFull:
		return each(m.Body, parseStretch, func(s stretch) { r.fullReported(c, s) })
	case messageStart:
		return each(m.Body, parseLogStart, func(s logStart) { r.startReported(c, s) })
	case messageConfirm:
		return each(m.Body, parseConfirm, func(q confirm) { r.confirmAsked(c, q) })
	case messageConfirmed:
		return each(m.Body, parseConfirm, func(q confirm) { r.confirmed(c.Node, q) })
	}
	return fmt.Errorf("%w: unknown kind %#x", errMessage, uint16(m.Kind))
}

// Messages reports whether a kind of message is meant for a replicator.
func Messages(kind link.MessageKind) bool { return kind >= messageAsk && kind <= messageStart }

// each calls take for every item of a list.
func each[T any](body []byte, parse func([]byte) (T, []byte, error), take func(T)) error {
	for len(body) > 0 {
		item, rest, err := parse(body)
		if err != nil {
			return err
		}
		take(item)
		body = rest
	}
	return nil
}
