package shardtest

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/ring/mail"
)

// MessageFaults drops, duplicates and delays messages between shards, as failing connections
// between nodes do. Messages that can leave a node are encoded and decoded on the way.
type MessageFaults struct {
	random   *rand.Rand
	seen     []mail.Message // everything that was sent
	inFlight []mail.Message // in flight
	Lost     int
}

func (f *MessageFaults) take(t testing.TB, m mail.Message) {
	if m.Kind.Routable() {
		parsed, err := mail.ParseMessage(m.Kind, m.From, m.To, m.AppendBody(nil))
		must(t, err)
		m = parsed
	}
	f.seen = append(f.seen, m)
	copies := f.random.IntN(4) // 0 to 3
	if copies == 0 {
		f.Lost++
	}
	for range copies {
		f.inFlight = append(f.inFlight, m)
	}
}

// deliver delivers some of the in-flight messages, in random order.
func (f *MessageFaults) deliver(n *Node) bool {
	if f == nil {
		return false
	}
	f.random.Shuffle(len(f.inFlight), func(i, j int) {
		f.inFlight[i], f.inFlight[j] = f.inFlight[j], f.inFlight[i]
	})
	for some := f.random.IntN(len(f.inFlight) + 1); some > 0; some-- {
		m := f.inFlight[len(f.inFlight)-1]
		f.inFlight = f.inFlight[:len(f.inFlight)-1]
		n.incoming[m.To.Shard] = append(n.incoming[m.To.Shard], m)
	}
	return len(f.inFlight) > 0
}

// NewFaults returns faults drawn from a seed.
func NewFaults(seed uint64) *MessageFaults {
	return &MessageFaults{random: rand.New(rand.NewPCG(seed, 1))}
}

// Until advances time until enough returns true, and then delivers all in-flight messages.
func (n *Node) Until(what string, enough func() bool) {
	n.T.Helper()
	for range 10_000 {
		n.Clock.Advance(20 * time.Millisecond)
		n.Turn()
		if enough() {
			n.RunUntilIdle()
			return
		}
	}
	n.T.Fatalf("%s never comes", what)
}

// AskLossy sends a request and advances time until its response arrives.
func (n *Node) AskLossy(r mail.Request) mail.Response {
	n.T.Helper()
	n.Send(&r)
	var got []mail.Response
	n.Until("an answer", func() bool {
		got = append(got, n.Responses()...)
		return len(got) > 0
	})
	if got = append(got, n.Responses()...); len(got) != 1 {
		n.T.Fatalf("%d answers to one request: %+v", len(got), got)
	}
	return got[0]
}

// Replay redelivers every message ever sent, in random order.
func (n *Node) Replay() {
	f := n.Faults
	all := slices.Clone(f.seen)
	f.inFlight = append(f.inFlight, all...)
	n.RunUntilIdle()
	f.inFlight = append(f.inFlight, all...)
	n.RunUntilIdle()
}
