package segment

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

// randomRecovery returns a scanned log with duplicate, discarded and compacted frames. Each frame has a
// unique position. If ordered is set, neither the segments nor the journal ever go back to a lower index.
func randomRecovery(seed uint64, ordered bool) *recovery {
	random := rand.New(rand.NewPCG(seed, 1))
	r := &recovery{
		log: &Log{index: core.Index(random.IntN(3)), segments: []*segment{
			{header: format.FileHeader{Segment: 1, BaseIndex: 1, ReplacesNext: core.Index(random.IntN(6))}},
			{header: format.FileHeader{Segment: 2, BaseIndex: 6}},
		}},
		journal:     &replay.Partition{Generations: []replay.Generation{{Generation: 1, Start: 8}}},
		frames:      make([]recoveredFrame, 0, random.IntN(60)),
		hasTornTail: make(map[*segment]bool),
	}
	count, journalShare := random.IntN(40), random.IntN(5)
	for i := range count {
		f := replay.Frame{Index: core.Index(1 + random.IntN(12)), Generation: core.Generation(random.IntN(2)),
			Position: int64(i)}
		if ordered {
			f.Index = core.Index(1 + i/3)
		}
		if random.IntN(4) < journalShare {
			f.Bad = random.IntN(8) == 0
			r.journal.Frames = append(r.journal.Frames, f)
		} else {
			r.frames = append(r.frames, recoveredFrame{Frame: f, segment: r.log.segments[random.IntN(2)]})
		}
	}
	return r
}

// concatenatedFrames returns the segments' frames followed by the journal's.
func concatenatedFrames(r *recovery) []recoveredFrame {
	all := slices.Clone(r.frames)
	for _, f := range r.journal.Frames {
		all = append(all, recoveredFrame{Frame: f})
	}
	return all
}

func sameRecoveredFrame(a, b recoveredFrame) bool {
	return a.Position == b.Position && a.Index == b.Index && a.segment == b.segment
}

func TestOrderFramesAgreesWithAStableSort(t *testing.T) {
	for seed := range uint64(1000) {
		r := randomRecovery(seed, seed%2 == 0)
		want := slices.DeleteFunc(concatenatedFrames(r), func(f recoveredFrame) bool {
			return f.Index <= r.log.index || r.journal.Discarded(f.Index, f.Generation) ||
				f.segment == nil && r.compacted(f.Index)
		})
		slices.SortStableFunc(want, compareRecovered)
		if r.orderFrames(); !slices.EqualFunc(r.frames, want, sameRecoveredFrame) {
			t.Fatalf("seed %d:\n got %v\nwant %v", seed, r.frames, want)
		}
	}
}

// The sort in orderFrames would hide a wrong order, at the cost of a slower startup.
func TestInsertJournalFramesKeepsIndexesInOrder(t *testing.T) {
	for seed := range uint64(1000) {
		r := randomRecovery(seed, true)
		want := concatenatedFrames(r)
		slices.SortStableFunc(want, func(a, b recoveredFrame) int { return int(a.Index) - int(b.Index) })
		if r.insertJournalFrames(); !slices.EqualFunc(r.frames, want, sameRecoveredFrame) {
			t.Fatalf("seed %d:\n got %v\nwant %v", seed, r.frames, want)
		}
	}
}
