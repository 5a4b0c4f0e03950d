package peer

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// withCutLink returns three nodes, of which the second and third can't connect to each other.
func withCutLink(timing core.FailureTiming) *routerNet {
	w := &routerNet{timing: timing}
	w.start(1, "a", viewOf("1", "a", "b", "c"))
	w.start(2, "b", viewOf("1", "a", "b", "nowhere"))
	w.start(3, "c", viewOf("1", "a", "nowhere", "c"))
	w.pass(2 * cutLinkTicks)
	return w
}

func TestOnlyRPCsAreRelayed(t *testing.T) {
	usual := core.FailureTiming{Timeout: core.FailureTimeoutDefault}
	for name, c := range map[string]struct {
		timing  core.FailureTiming
		kind    mail.MessageKind
		arrives bool
	}{
		"an RPC":             {usual, mail.MessageListLagging, true},
		"without a detector": {core.FailureTiming{}, mail.MessageListLagging, true},
		"a Raft message":     {usual, mail.MessageConsensus, false},
	} {
		w := withCutLink(c.timing)
		m := mail.Message{Kind: c.kind, To: mail.Address{Node: 3}}
		m.Body = m.AppendBody(nil)
		w.at["b"].mail.Shards[0].Out.Push(m)
		if w.pass(2); w.at["c"].reported[c.kind] != c.arrives || w.at["a"].reported[c.kind] {
			t.Errorf("%s: node 3 got the message: %v, want %v; node 1 got it: %v", name, w.at["c"].reported[c.kind],
				c.arrives, w.at["a"].reported[c.kind])
		}
		if got := w.at["b"].mail.Members.Failures.CutLinks(); !slices.Equal(got, []core.NodeID{3}) {
			t.Errorf("%s: node 2 reports cut links to %v, want node 3", name, got)
		}
	}
}

func TestInvalidEnvelopesAreDropped(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*envelope)
		bytes   int
		arrives bool
	}{
		"a valid one":            {change: func(*envelope) {}, arrives: true},
		"a truncated one":        {change: func(*envelope) {}, bytes: envelopeBytes - 1},
		"another data directory": {change: func(e *envelope) { e.directory[0] = 9 }},
		"a second detour":        {change: func(e *envelope) { e.From.Node, e.directory[0] = 3, 3 }},
		"a missing shard":        {change: func(e *envelope) { e.To.Shard = 1 }},
		"a missing node":         {change: func(e *envelope) { e.To.Node = 4 }},
		"a Raft message":         {change: func(e *envelope) { e.Kind = link.MessageKind(mail.MessageConsensus) }},
	} {
		w := withCutLink(core.FailureTiming{})
		e := envelope{link.Message{From: link.Address{Node: 2}, To: link.Address{Node: 3},
			Kind: link.MessageKind(mail.MessageListLagging), Body: make([]byte, 8)}, link.DirectoryID{2}}
		c.change(&e)
		body := e.encode()
		if c.bytes > 0 {
			body = body[:c.bytes]
		}
		w.at["b"].controlConnection(1).SendMessage(0, 0, link.MessageKind(mail.MessageRelay), body)
		if w.pass(2); w.at["c"].reported[mail.MessageKind(e.Kind)] != c.arrives {
			t.Errorf("%s: node 3 got the message: %v, want %v", name, !c.arrives, c.arrives)
		}
	}
}

func TestNodeThatIsDownHasNoCutLinks(t *testing.T) {
	w := withReplacedNode(core.FailureTimeoutDefault)
	w.stop("b")
	for range 3 * cutLinkTicks {
		if w.pass(1); len(w.at["a"].mail.Members.Failures.CutLinks()) > 0 {
			t.Fatal("node 1 reports a cut link, although no node can reach node 2")
		}
	}
}

// A shard would respond to such a message within its own node, at a shard number that nobody has checked.
func TestEnvelopeFromThisNodeIsDropped(t *testing.T) {
	w := withCutLink(core.FailureTiming{})
	e := envelope{link.Message{From: link.Address{Node: 2, Shard: 9}, To: link.Address{Node: 2},
		Kind: link.MessageKind(mail.MessageListLagging), Body: make([]byte, 8)}, link.DirectoryID{2}}
	w.at["a"].controlConnection(2).SendMessage(0, 0, link.MessageKind(mail.MessageRelay), e.encode())
	if w.pass(2); w.at["b"].reported[mail.MessageListLagging] {
		t.Error("node 2 accepted a message in its own name from node 1")
	}
}

// Node 1 finds node 3 silent until the new data directory is a member. Node 2 never watched the old one.
func TestReplacementThatIsNotYetAMemberHasNoCutLinks(t *testing.T) {
	w := &routerNet{timing: core.FailureTiming{Timeout: core.FailureTimeoutDefault}}
	full, vacant := viewOf("1", "a", "b", "c"), viewOf("1", "a", "b", "c")
	vacant.brokers[2].Vacant, vacant.brokers[2].DirectoryID = true, [16]byte{0xff}
	w.start(1, "a", full)
	w.start(3, "c", full)
	w.pass(20)
	w.stop("c")
	w.publish(vacant)
	w.start(2, "b", vacant)
	w.pass(30)
	w.start(3, "c", vacant)
	w.pass(3 * cutLinkTicks)
	if w.at["a"].controlConnection(3) == nil {
		t.Fatal("node 1 is not connected to the new node 3")
	}
	if got := w.at["a"].mail.Members.Failures.CutLinks(); len(got) > 0 {
		t.Errorf("node 1 reports cut links to %v, although it is connected to all nodes", got)
	}
}
