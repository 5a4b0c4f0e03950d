package consensus

import (
	"errors"
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestMembersEncoding(t *testing.T) {
	want := Members{
		Voters: []core.NodeID{1, 2, 4}, Learners: []core.NodeID{7},
		Outgoing: []core.NodeID{1, 2, 3}, LearnersNext: []core.NodeID{3},
	}
	b := want.Append(nil)
	got, rest, err := ParseMembers(append(b, "state"...))
	if err != nil || string(rest) != "state" || !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v, %q, %v", got, rest, err)
	}
	for n := range b {
		if _, _, err := ParseMembers(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as members", n, len(b))
		}
	}
	if _, _, err := ParseMembers([]byte{0xff, 0xff, 0xff, 0xff}); err == nil {
		t.Error("a length without its ids is read as members")
	}
}

// A message that no member would send is rejected and changes nothing.
func FuzzStep(f *testing.F) {
	w := newWorld(&testing.T{}, 1, 3, 3)
	for range 500 {
		w.step()
		if l := w.leader(); l != nil && w.now%20 == 0 {
			l.propose()
			l.confirm()
		}
		for _, p := range w.wire {
			f.Add(byte(p.from), p.bytes)
		}
	}
	f.Fuzz(func(t *testing.T, from byte, b []byte) {
		w := newWorld(t, 1, 3, 3)
		l := w.lead(1)
		for _, n := range w.nodes {
			before := n.Status()
			if err := n.Step(1+core.NodeID(from)%3, b); err != nil && n.Status() != before {
				t.Errorf("%v, and the state is %+v after %+v", err, n.Status(), before)
			}
		}
		l.Flush()
	})
}

func TestStepRejectsInvalidMessages(t *testing.T) {
	w := newWorld(t, 1, 3, 3)
	w.lead(1)
	sent := w.wire
	for len(sent) == 0 {
		w.step()
		sent = w.wire
	}
	p := sent[0]
	for name, b := range map[string][]byte{
		"nothing":       nil,
		"unknown kind":  {99, 0, 0, 0, 0, 0, 0, 0, 0},
		"short token":   {messageProposal, 1},
		"empty command": {messageProposal, 0, 0, 0, 0, 0, 0, 0, 1},
		"no message":    {messageRaft, 0xff},
		"another's":     p.bytes,
	} {
		if err := w.nodes[p.to-1].Step(p.from%3+1, b); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
