package consensus

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func entriesFrom(first core.Index, term core.Term, count int) (list []Entry) {
	for i := range count {
		list = append(list, Entry{Index: first + core.Index(i), Term: term, Kind: EntryCommand,
			Payload: []byte{byte(term), byte(i)}})
	}
	return list
}

// terms says which term each kept index has.
func terms(k *Stored) (list []core.Term) {
	for _, e := range k.Entries {
		list = append(list, e.Term)
	}
	return list
}

// A log that is only appended to says the same as one that is cut: a later write takes the place of
// what stood at its indexes and behind them.
func TestLaterWritesReplaceEarlierOnes(t *testing.T) {
	var k Stored
	take := func(w Write) {
		t.Helper()
		parsed, err := ParseWrite(w.Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		if err := k.Apply(parsed); err != nil {
			t.Fatal(err)
		}
	}
	take(Write{HardState: HardState{Term: 1, Vote: 2, Commit: 4}, Snapshot: &Snapshot{Index: 3, Term: 1,
		Members: Members{Voters: []core.NodeID{1, 2, 3}}, State: []byte("state")}})
	take(Write{HardState: HardState{Term: 2, Commit: 4}, Entries: entriesFrom(4, 2, 5)})
	take(Write{HardState: HardState{Term: 3, Vote: 1}, Entries: entriesFrom(6, 3, 1)})
	if got, want := terms(&k), []core.Term{2, 2, 3}; !reflect.DeepEqual(got, want) {
		t.Errorf("the entries behind 3 have the terms %v, want %v", got, want)
	}
	// A promise is the newest one, but what was committed stays so.
	if want := (HardState{Term: 3, Vote: 1, Commit: 4}); k.HardState != want {
		t.Errorf("promised is %+v, want %+v", k.HardState, want)
	}
	if err := k.Apply(&Write{Entries: entriesFrom(8, 3, 1)}); err == nil {
		t.Error("a write behind a gap is taken")
	}

	whole := k.Append(nil)
	k.Compact(Snapshot{Index: 5, Term: 2, State: []byte("later")})
	if got, want := terms(&k), []core.Term{3}; !reflect.DeepEqual(got, want) {
		t.Errorf("behind a state of 5 are the terms %v, want %v", got, want)
	}
	if k.Compact(Snapshot{Index: 2, Term: 1}); k.Snapshot.Index != 5 {
		t.Error("an older state replaces a newer one")
	}
	w, err := ParseWrite(whole)
	if err != nil {
		t.Fatal(err)
	}
	var again Stored
	if err := again.Apply(w); err != nil || !bytes.Equal(again.Append(nil), whole) {
		t.Errorf("what was kept reads back as %+v, %v", again, err)
	}
	take(Write{HardState: HardState{Term: 4}, Snapshot: &Snapshot{Index: 9, Term: 4,
		Members: Members{Voters: []core.NodeID{2}}}})
	if len(k.Entries) != 0 || k.Snapshot.Index != 9 {
		t.Errorf("a snapshot leaves %+v", k)
	}
}

func FuzzParseWrite(f *testing.F) {
	w := Write{HardState: HardState{Term: 1, Commit: 4}, Entries: entriesFrom(2, 1, 3),
		Snapshot: &Snapshot{Index: 1, Term: 1, Members: Members{Voters: []core.NodeID{1}},
			State: []byte("s")}}
	f.Add(w.Append(nil))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		w, err := ParseWrite(b)
		if err == nil && !bytes.Equal(w.Append(nil), b) {
			t.Errorf("%x is written as %x", b, w.Append(nil))
		}
		if err == nil {
			_ = new(Stored).Apply(w)
		}
	})
}
