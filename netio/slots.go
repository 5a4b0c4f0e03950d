package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// This file assigns, looks up and frees a reactor's connection slots.

// Open registers a new connection and creates its session. The caller must pass input to Receive,
// and call OnClose when the connection is gone.
func (r *Reactor) Open(socket core.Conn, kind SessionFactory, address Address) *Conn {
	return r.open(socket, kind, address, loginState{})
}

// open is Open for a connection with a listener's authenticator and its transport's credentials.
func (r *Reactor) open(socket core.Conn, kind SessionFactory, address Address, login loginState) *Conn {
	r.beginEvent()
	var number uint32
	if n := len(r.free); n > 0 {
		number = r.free[n-1]
		r.free = r.free[:n-1]
	} else {
		number = uint32(len(r.slots))
		r.slots = append(r.slots, slot{})
	}
	entry := &r.slots[number]
	entry.serial++
	c := &Conn{
		reactor:    r,
		socket:     socket,
		ref:        mail.ConnRef{Slot: number, Serial: entry.serial},
		Address:    address,
		Principal:  Anonymous,
		lastReadAt: r.uptime,
		trimmedAt:  r.uptime,
		openedAt:   r.now,
		login:      login,
	}
	entry.conn = c
	r.Stats.ConnectionsOpened++
	r.Stats.Connections++
	c.expectLogin()
	c.session = kind.Open(c)
	return c
}

// Sessions iterates over the sessions of all connections, whatever their protocol.
func (r *Reactor) Sessions(yield func(Session) bool) {
	for _, position := range r.slots {
		if position.conn != nil && !yield(position.conn.session) {
			return
		}
	}
}

// conn returns the connection for ref, or nil if it is gone.
func (r *Reactor) conn(ref mail.ConnRef) *Conn {
	if int(ref.Slot) >= len(r.slots) || r.slots[ref.Slot].serial != ref.Serial {
		return nil
	}
	return r.slots[ref.Slot].conn
}

// release frees the slot of a connection that is gone.
func (r *Reactor) release(c *Conn) {
	entry := &r.slots[c.ref.Slot]
	core.Assert(entry.conn == c, "a slot is released by its connection")
	entry.conn = nil
	r.free = append(r.free, c.ref.Slot)
	r.Stats.Connections--
}
