package netio

import (
	"iter"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file assigns, looks up and frees a reactor's connection slots.

// Open registers a new connection and creates its session. The caller must pass input to Receive,
// and call Lost when the connection is gone.
func (r *Reactor) Open(socket core.Conn, kind Kind, address Address) *Conn {
	r.begin()
	var number uint32
	if n := len(r.free); n > 0 {
		number = r.free[n-1]
		r.free = r.free[:n-1]
	} else {
		number = uint32(len(r.slots))
		r.slots = append(r.slots, slot{})
	}
	place := &r.slots[number]
	place.serial++
	c := &Conn{
		reactor:   r,
		socket:    socket,
		ref:       mail.ConnRef{Slot: number, Serial: place.serial},
		Address:   address,
		Principal: Anonymous,
		heard:     r.awake,
		opened:    r.now,
	}
	place.conn = c
	r.Stats.ConnectionsOpened++
	r.Stats.Connections++
	c.expectLogin()
	c.session = kind.Open(c)
	return c
}

// Sessions iterates over the sessions of all connections, whatever their protocol.
func (r *Reactor) Sessions() iter.Seq[Session] {
	return func(yield func(Session) bool) {
		for _, place := range r.slots {
			if place.conn != nil && !yield(place.conn.session) {
				return
			}
		}
	}
}

// conn returns the connection for ref, or nil if it is gone.
func (r *Reactor) conn(ref mail.ConnRef) *Conn {
	if int(ref.Slot) >= len(r.slots) {
		return nil
	}
	place := &r.slots[ref.Slot]
	if place.serial != ref.Serial {
		return nil
	}
	return place.conn
}

// release frees the slot of a connection that is gone.
func (r *Reactor) release(c *Conn) {
	place := &r.slots[c.ref.Slot]
	core.Assert(place.conn == c, "a slot is released by its connection")
	place.conn = nil
	r.free = append(r.free, c.ref.Slot)
	r.Stats.Connections--
	r.Stats.ConnectionsClosed++
}
