package dedup

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// A leader serves from a fork, while the parent gets the same IDs once they are committed.
func TestAForkBehavesLikeACopy(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	encode := func(table *Table) []byte {
		b, _ := table.AppendSnapshot(nil, math.MaxInt64, 1<<20)
		return b
	}
	var parent, copied Table
	var now int64
	expired := func(time int64) bool { return time < now-1000 }
	for range 100 {
		fork := parent.Fork()
		if err := copied.Restore(encode(&parent)); err != nil || len(fork.offsets) > 0 {
			t.Fatalf("the fork copied %d keys, want none (error %v)", len(fork.offsets), err)
		}
		var uncommitted []entry
		for range random.IntN(1500) {
			if now++; random.IntN(1000) == 0 {
				now += 900 // the tables shrink
			}
			limit := random.IntN(4)
			fork.Evict(expired, limit)
			copied.Evict(expired, limit)
			parent.Evict(expired, random.IntN(4))
			e := entry{key{byte(random.IntN(256)), byte(random.IntN(6))}, now, now}
			want, known := copied.find(e.key)
			if got, found := fork.find(e.key); got != want || found != known {
				t.Fatalf("at %d, the fork found %d (%t), want %d (%t)", now, got, found, want, known)
			}
			if known {
				continue
			}
			if fork.add(e); random.IntN(10) == 0 {
				fork.Truncate(core.Offset(now))
				continue
			}
			copied.add(e)
			for uncommitted = append(uncommitted, e); len(uncommitted) > random.IntN(100); uncommitted = uncommitted[1:] {
				parent.add(uncommitted[0])
			}
		}
		if !bytes.Equal(encode(fork), encode(&copied)) {
			t.Fatalf("at %d, the entries of the fork differ from those of the copy", now)
		}
	}
}
