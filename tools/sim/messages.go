package main

import (
	"math"
	"math/rand/v2"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// messages makes messages between a node's shards as unreliable as those between nodes: they are
// lost, duplicated, delayed and reordered. It has its own random stream.
type messages struct {
	world  *world
	random *rand.Rand
	// One in lose messages is lost, and one in double is duplicated.
	lose, double int
	delayMax     int64
}

func newMessages(w *world, seed uint64) *messages {
	m := &messages{world: w, random: rand.New(rand.NewPCG(seed, 0x6d657373))}
	m.lose, m.double = 2+m.random.IntN(20), 2+m.random.IntN(5)
	m.delayMax = []int64{100e3, 10e6, 500e6}[m.random.IntN(3)]
	w.plan.shards = max(w.plan.shards, 2+m.random.IntN(2))
	return m
}

// suspend makes messages reliable and fast until resume is called. m may be nil.
func (m *messages) suspend() (resume func()) {
	if m == nil {
		return func() {}
	}
	faulty := *m
	m.lose, m.double, m.delayMax = math.MaxInt, math.MaxInt, 100e3
	return func() { *m = faulty }
}

// interceptor returns the hook for a process's messages, or nil to deliver them normally.
func (m *messages) interceptor(n *node) func(mail.Message) {
	if m == nil {
		return nil
	}
	life := n.life
	return func(message mail.Message) {
		w := m.world
		if message.Kind.Routable() {
			parsed, err := mail.ParseMessage(message.Kind, message.From, message.To,
				message.AppendBody(nil))
			if err != nil {
				w.fail("a shard sends what no other one reads: %v", err)
				return
			}
			message = parsed
		}
		copies := 1
		switch { // once everything is healed only delays are left
		case w.healed:
		case m.random.IntN(m.lose) == 0:
			copies = 0
			w.faults.injected.lost++
		case m.random.IntN(m.double) == 0:
			copies = 2
			w.faults.injected.doubled++
		}
		for range copies {
			w.after(1e3+m.random.Int64N(m.delayMax), func() {
				if n.life == life && !n.stopped[message.To.Shard] {
					n.step.Deliver(message) // dropped if there is no room
				}
			})
		}
	}
}
