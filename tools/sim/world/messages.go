package world

import (
	"math"
	"math/rand/v2"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// messages makes messages between a node's shards as unreliable as those between nodes: they are
// lost, duplicated, delayed and reordered. It has its own random stream.
type messages struct {
	world  *World
	random *rand.Rand
	// One in lose messages is lost, and one in double is duplicated.
	lose, double int
	DelayMax     int64
}

// DisturbMessages makes the messages between shards unreliable, and gives nodes several shards.
func (w *World) DisturbMessages() {
	m := &messages{world: w, random: rand.New(rand.NewPCG(w.Seed, 0x6d657373))}
	m.lose, m.double = 2+m.random.IntN(20), 2+m.random.IntN(5)
	m.DelayMax = []int64{100e3, 10e6, 500e6}[m.random.IntN(3)]
	w.Plan.Shards = max(w.Plan.Shards, 2+m.random.IntN(2))
	w.Messages = m
}

// Suspend makes messages reliable and fast until resume is called. m may be nil.
func (m *messages) Suspend() (resume func()) {
	if m == nil {
		return func() {}
	}
	faulty := *m
	m.lose, m.double, m.DelayMax = math.MaxInt, math.MaxInt, 100e3
	return func() { *m = faulty }
}

// interceptor returns the hook for a process's messages, or nil to deliver them normally.
func (m *messages) interceptor(n *Node) func(mail.Message) {
	if m == nil {
		return nil
	}
	life := n.Life
	return func(message mail.Message) {
		w := m.world
		if message.Kind.Routable() {
			parsed, err := mail.ParseMessage(message.Kind, message.From, message.To,
				message.AppendBody(nil))
			if err != nil {
				w.Fail("a shard sends what no other one reads: %v", err)
				return
			}
			message = parsed
		}
		copies := 1
		switch { // once everything is healed only delays are left
		case w.Healed:
		case m.random.IntN(m.lose) == 0:
			copies = 0
			w.Count(CountLost)
		case m.random.IntN(m.double) == 0:
			copies = 2
			w.Count(countDoubled)
		}
		for range copies {
			w.After(1e3+m.random.Int64N(m.DelayMax), func() {
				if n.Life == life && !n.stopped[message.To.Shard] {
					n.Step.Deliver(message) // dropped if there is no room
				}
			})
		}
	}
}
