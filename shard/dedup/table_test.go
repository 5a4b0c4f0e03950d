package dedup

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var records proto.RecordIterator

func batchOf(ids ...string) proto.Batch {
	var builder proto.BatchBuilder
	builder.UseAttributes()
	for _, id := range ids {
		a := proto.Attributes{ID: []byte(id)}
		builder.Append(&proto.Record{Headers: a.AppendHeaders(nil, nil)})
	}
	b, _ := builder.Build()
	b.MarkStored()
	return b
}

// admit stores IDs at an offset, which is also their timestamp.
func admit(t *testing.T, table *Table, base int64, room int, want string, ids ...string) {
	t.Helper()
	found, ok := table.Admit(&records, Admission{batchOf(ids...), core.Offset(base), base, room})
	if got := fmt.Sprint(found, ok); got != want {
		t.Errorf("at %d: %s, want %s", base, got, want)
	}
}

func snapshot(t *Table) []byte {
	b, _ := t.AppendSnapshot(nil, math.MaxInt64, core.StateOwnerBytesMax)
	return b
}

func TestIDIsAcceptedOnceUntilItExpires(t *testing.T) {
	var table Table
	admit(t, &table, 0, 9, "[{3 0}] true", "a", "", "", "a", "b")
	admit(t, &table, 5, 1, "[] false", "c", "d")
	admit(t, &table, 5, -1, "[{0 4}] true", "b")
	admit(t, &table, 6, 9, "[] true", "c", "d")
	table.Truncate(7)
	table.Evict(func(at int64) bool { return at < 6 }, math.MaxInt)
	admit(t, &table, 7, 9, "[{1 6}] true", "a", "c", "d")
	if got := fmt.Sprint(table.Duplicates(&records, batchOf("a", "c", "d"), 7)); got != "[{1 6}]" {
		t.Errorf("a repetition is told %s", got)
	}
}

func TestReplayRebuildsTheSameTable(t *testing.T) {
	var leader, follower Table
	b := batchOf("a", "a", "b")
	found, _ := leader.Admit(&records, Admission{b, 7, 100, 9})
	b = WithoutDuplicates(b, found)
	b.SetBaseOffset(7)
	follower.Replay(AppendExcerpt(nil, &records, b), 100)
	const golden = "3e23e8160039594a33894f6564e1b134" + "12c801" +
		"ca978112ca1bbdcafac231b39a23dc4d" + "0300"
	for _, table := range []*Table{&leader, &follower} {
		if got := hex.EncodeToString(snapshot(table)); got != golden {
			t.Errorf("the snapshot is %s", got)
		}
	}
	if _, missing := leader.AppendSnapshot(nil, math.MaxInt64, entryBytesMax); missing != 1 {
		t.Errorf("with room for one id %d of 2 are missing", missing)
	}
}

func TestFullTableRejectsAndEmptyTableShrinks(t *testing.T) {
	var table Table
	for i := range int64(core.IDsPerPartitionMax - 1) {
		table.entries.push(entry{offset: i})
	}
	const base = core.IDsPerPartitionMax
	admit(t, &table, base, 9, "[] true", "a")
	admit(t, &table, base+1, 9, "[] false", "b")
	table.Evict(func(at int64) bool { return at < base }, math.MaxInt)
	admit(t, &table, base+1, 9, fmt.Sprintf("[{0 %d}] true", base), "a", "b")
	if table.peak != 2 {
		t.Errorf("2 ids have the memory of %d", table.peak)
	}
}

// A table that evicts and shrinks in small steps must find the same IDs as a map that does so at once.
// None of that may change a frozen copy.
func TestEvictionInStepsIsInvisible(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var table Table
	model, cutoff := map[string]int64{}, int64(0)
	frozen, want := new(Table), []byte(nil)
	behind, shrinking := 0, 0
	for now := range int64(50_000) {
		if now%2000 == 0 {
			if !bytes.Equal(snapshot(frozen), want) {
				t.Fatalf("at %d, the frozen table has changed", now)
			}
			frozen, want, cutoff = table.Freeze(core.Offset(now)), snapshot(&table), now-random.Int64N(600)
		}
		before := table.Len()
		if table.Evict(func(at int64) bool { return at < cutoff }, 8); before-table.Len() > 8 {
			t.Fatalf("one step evicted %d IDs", before-table.Len())
		}
		if shrinking += table.unmoved; table.expired != nil {
			behind++
		}
		id := strconv.Itoa(random.IntN(3000))
		if first, known := model[id]; known && first >= cutoff {
			admit(t, &table, now, 1, fmt.Sprintf("[{0 %d}] true", first), id)
		} else if admit(t, &table, now, 1, "[] true", id); random.IntN(10) == 0 {
			table.Truncate(core.Offset(now))
		} else {
			model[id] = now
		}
	}
	if behind == 0 || shrinking == 0 {
		t.Error("the table never evicted and shrank in several steps")
	}
}

func FuzzRestore(f *testing.F) {
	var seed Table
	for i := range 3 {
		seed.add(entry{keyOf([]byte(strconv.Itoa(i))), int64(i), 1e18})
	}
	f.Add(snapshot(&seed))
	f.Fuzz(func(t *testing.T, b []byte) {
		var once, again Table
		if once.Restore(b) == nil && (again.Restore(snapshot(&once)) != nil ||
			!bytes.Equal(snapshot(&once), snapshot(&again))) {
			t.Error("what was restored does not come back")
		}
	})
}

func TestIDFromTheFutureDoesNotKeepLaterIDsAlive(t *testing.T) {
	var table Table
	table.Replay(AppendExcerpt(nil, &records, batchOf("future")), 1000)
	admit(t, &table, 1, 9, "[] true", "a")
	table.Evict(func(at int64) bool { return at < 5 }, math.MaxInt)
	admit(t, &table, 6, 9, "[{1 6}] true", "a", "a")
}
