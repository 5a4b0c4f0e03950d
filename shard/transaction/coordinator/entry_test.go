package coordinator

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// goldenSnapshot has one ID with a committed, unfinished transaction and an open one. It must never
// change.
var goldenSnapshot = fromHex(`01
	09 0000000000000006
	01 0000000000000005 00000002540be400 0002 6964 03 617070
	02 0000000000000005 0000000000000006 0010000000001403 0002 0010000000001403 0001 01 00000004 02
	   0000000000000063 01 0010000000001403 0001 0010000000001403 0002
	03 0000000000000005 00000007 0010000000001403 0001 0000000000000050
	05 0000000000000005 0000000000000011 00000001 0000000000000020 00000000 01 0000000000000040
	06 0000000000000005 01
	03 0000000000000005 00000008 0010000000001403 0002 0000000000000060
	04 0000000000000005 0000000000000012
	05 0000000000000005 0000000000000012 00000002 0000000000000021 00000003 02 ffffffffffffffff`)

// goldenFrames finish the committed transaction, and then forget the ID.
var goldenFrames = [][]byte{fromHex(`01 07 0000000000000005 00000007`), fromHex(`01 08 0000000000000005`)}

func fromHex(text string) []byte {
	b, err := hex.DecodeString(strings.Join(strings.Fields(text), ""))
	if err != nil {
		panic(err)
	}
	return b
}

func restored(t *testing.T, snapshot []byte) *Coordinator {
	t.Helper()
	c := &Coordinator{state: newState()}
	if err := c.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	return c
}

// recount returns what state.bytes must be.
func recount(s *state) int {
	size := len(s.AppendState(nil)) - 1 - entryHeaderBytes - len(s.history.append(nil))
	for _, id := range s.sorted {
		if id.open != nil {
			size += len(appendDecide(nil, id.key, committed))
		}
	}
	return size
}

func TestGoldenState(t *testing.T) {
	c := restored(t, goldenSnapshot)
	if again := c.AppendState(nil); !bytes.Equal(again, goldenSnapshot) || c.bytes != recount(&c.state) {
		t.Fatalf("the snapshot counts as %d bytes, and is encoded again as %x", c.bytes, again)
	}
	producer := core.Producer{ID: core.TransactionalProducer(3, 5), Epoch: 2}
	offset := intent{intentKey{0x12, core.IntentID{Producer: producer, Term: 2, Index: 0x21, Position: 3}}, core.IntentOffset, -1}
	id := c.byName["id"]
	if id.producer != producer || id.timeout.Seconds() != 10 || id.number != 4 || !id.explicit ||
		id.open.intents[0] != offset || id.unfinished[0].ending != committed {
		t.Fatalf("the ID is %+v", id)
	}
	if err := c.Replay(nil, goldenFrames[0]); err != nil || len(id.unfinished) != 0 || len(c.byIntent) != 1 {
		t.Fatalf("after the finish entry: %v, %+v", err, id)
	}
	if err := c.Replay(nil, goldenFrames[1]); err != nil || c.bytes+len(c.byName)+len(c.byProducer)+len(c.byIntent) != 0 {
		t.Fatalf("after the forget entry: %v, %+v", err, c.state)
	}
	if restored(t, c.AppendState(nil)).counter != 6 {
		t.Error("the counter was lost with the last ID")
	}
}

func TestLostHistoryRetiresEveryProducer(t *testing.T) {
	c := restored(t, goldenSnapshot)
	decided, open := c.byName["id"].unfinished[0].intents[0], c.byName["id"].open.intents[0]
	c.Restored(2)
	c = restored(t, c.AppendState(nil))
	unregistered := open
	unregistered.id.Index++
	for i, want := range map[intent]mail.JoinResult{decided: mail.JoinCommitted, open: mail.JoinAborted,
		unregistered: mail.JoinFenced} {
		if got := c.join(&mail.Join{Intent: i.id, Partition: i.partition, Number: -1}); got != want {
			t.Errorf("the join of %+v got %d, want %d", i, got, want)
		}
	}
	if c.counter != 2*countersPerEra {
		t.Errorf("the counter is %d, want the start of era 2", c.counter)
	}
	// The lost entries may have committed the transaction.
	sdk := &call{TransactionCommand: &mail.TransactionCommand{ID: "id", Native: true, Producer: open.id.Producer}}
	if err := sdk.errStale(c.byName["id"]); err.Code != proto.CodeUnknownTransaction {
		t.Errorf("an SDK's commit got %v", err)
	}
}

func FuzzReplay(f *testing.F) {
	f.Add(goldenSnapshot)
	for _, frame := range goldenFrames {
		f.Add(append(bytes.Clone(goldenSnapshot), frame[1:]...))
	}
	f.Add(goldenSnapshot[:100])
	f.Fuzz(func(t *testing.T, payload []byte) {
		s := newState()
		if s.Replay(nil, payload) != nil {
			return
		}
		snapshot := s.AppendState(nil)
		if again := restored(t, snapshot).AppendState(nil); !bytes.Equal(again, snapshot) {
			t.Fatalf("the snapshot %x is restored as %x", snapshot, again)
		}
		if len(snapshot) > 0 && s.bytes != recount(&s) {
			t.Fatalf("a snapshot of %d bytes counts as %d", len(snapshot), s.bytes)
		}
	})
}

func TestASnapshotRemembersALostFrame(t *testing.T) {
	c := restored(t, goldenSnapshot)
	for _, step := range []struct {
		name, frame string // without a frame, replay skips entries
		incomplete  bool
	}{
		{"the first frame", "01 0a 0000000000000001", false},
		{"skipped entries", "", true},
		{"the next frame, which shows that none was among them", "01 0a 0000000000000002", false},
		{"a gap in the numbers", "01 0a 0000000000000004", true},
		{"skipped entries", "", true},
		{"a later frame", "01 0a 0000000000000005", true},
		{"retiring the producers", "01 0a 0000000000000006 0c 0000000001000006", false},
	} {
		if step.frame == "" {
			c.ReplayGap(nil)
		} else if err := c.Replay(nil, fromHex(step.frame)); err != nil {
			t.Fatal(err)
		}
		if c = restored(t, c.AppendState(nil)); c.Incomplete() != step.incomplete {
			t.Fatalf("after %s, the state is incomplete: %t", step.name, c.Incomplete())
		}
	}
	if id := c.byName["id"]; id.open != nil || id.producer.ID != 0 || c.counter != 6+countersPerLoss {
		t.Errorf("the counter is %d, and the ID is %+v", c.counter, id)
	}
}
