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

// terms returns the term of each stored entry.
func terms(k *Stored) (list []core.Term) {
	for _, e := range k.Entries {
		list = append(list, e.Term)
	}
	return list
}

// Replaying an append-only log has the effect of truncation: a later write replaces the entries at
// its indexes and all entries after them.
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
	// The latest term and vote win, but the commit index never decreases.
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

// Startup replays tens of thousands of writes, so a write must not copy the entries before it.
func TestAppendingEntriesTakesLinearWork(t *testing.T) {
	const writes = 2000
	var stored Stored
	var tail log
	var storedCopies, tailCopies int
	for i := range writes {
		w := Write{Entries: entriesFrom(core.Index(i+1), 1, 1)}
		storedBefore, tailBefore := stored.Entries, tail.entries
		if err := stored.Apply(&w); err != nil {
			t.Fatal(err)
		}
		tail.store(toRaft(w.Entries))
		storedCopies += copied(storedBefore, stored.Entries)
		tailCopies += copied(tailBefore, tail.entries)
	}
	if limit := 10 * writes; storedCopies > limit || tailCopies > limit {
		t.Errorf("%d writes copied %d stored entries and %d of raft's entries, want at most %d of each",
			writes, storedCopies, tailCopies, limit)
	}
}

// copied returns how many elements an append moved to a new array.
func copied[E any](before, after []E) int {
	if len(before) > 0 && &before[0] == &after[0] {
		return 0
	}
	return len(before)
}

func TestTruncationDoesNotChangeEntriesThatRaftHolds(t *testing.T) {
	s := storage{log: new(log)}
	s.store(toRaft(entriesFrom(1, 1, 3)))
	held, err := s.Entries(1, 4, messageBytesMax)
	if err != nil {
		t.Fatal(err)
	}
	s.store(toRaft(entriesFrom(2, 2, 1)))
	s.store(toRaft(entriesFrom(3, 2, 1)))
	if got, want := fromRaft(held), entriesFrom(1, 1, 3); !reflect.DeepEqual(got, want) {
		t.Errorf("raft holds %v, want %v", got, want)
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
