package segment

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
)

const spliceSegmentBytes = 64 << 10

// spliceScene has two replicas that compact the same log independently, in segments of different sizes.
type spliceScene struct {
	*testing.T
	random                *rand.Rand
	leader, source, local *fixtureReplica
}

func newSpliceScene(t *testing.T, seed uint64, tombstoneNanos int64) *spliceScene {
	compacted := func(segmentBytes int64) *fixtureReplica {
		return newReplica(t, func(o *storeFixtureOptions) {
			o.log.SegmentBytes, o.log.Compact, o.log.TombstoneNanos = segmentBytes, true, tombstoneNanos
			o.store.FlushBytes = 16 << 10
		})
	}
	s := &spliceScene{T: t, random: rand.New(rand.NewPCG(seed, 0)), leader: newReplica(t, nil),
		source: compacted(spliceSegmentBytes + 24<<10), local: compacted(spliceSegmentBytes)}
	s.leader.lead(1)
	s.local.repairs = true
	return s
}

// write sets and deletes random keys, and adds some entries without records.
func (s *spliceScene) write(records int) {
	for range records {
		value := bytes.Repeat([]byte{byte(s.leader.log.end)}, 8000)
		if s.random.IntN(4) == 0 {
			value = nil
		}
		s.leader.reader().appendKeyed(fmt.Sprint(s.random.IntN(120)), value)
		if s.leader.commitAll(); s.random.IntN(3) == 0 {
			if err := s.leader.store.SetLogStart(s.leader.log, 0); err != nil {
				s.Fatal(err)
			}
		}
		s.leader.settle()
		for _, r := range []*fixtureReplica{s.source, s.local} {
			r.catchUp(s.leader)
			r.commitAll()
			r.store.logs.requestFlush(r.log, r.log.index)
			r.settle()
			r.tick(20e9)
		}
	}
}

// corrupt corrupts a random compacted segment, without the replica's knowledge.
func (s *spliceScene) corrupt() {
	all := slices.DeleteFunc(slices.Clone(s.local.log.segments), func(g *segment) bool { return g.header.ReplacesNext == 0 })
	f, err := s.local.fs.Open(all[s.random.IntN(len(all))].path)
	if err != nil {
		s.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(bytes.Repeat([]byte{0xff}, 16), format.FileHeaderBytes+format.FrameHeaderBytes); err != nil {
		s.Fatal(err)
	}
}

func (s *spliceScene) scrub() (corrupt bool) {
	r := s.local
	r.store.Verify(r.log)
	r.until("the scrub", func() bool { r.pass(100e6); return !r.log.scrub.requested })
	return len(r.log.CorruptRanges()) > 0
}

// repair returns the number of bytes copied.
func (s *spliceScene) repair() uint64 {
	if !s.scrub() {
		s.Fatal("the replica is not corrupt")
	}
	s.local.mustCopy(s.source)
	copied := s.local.store.Stats().CopiedBytes
	s.expectKeys()
	if s.local.powerCut(); s.scrub() {
		s.Fatalf("still corrupt: %v", s.local.log.CorruptRanges())
	}
	s.expectKeys()
	return copied
}

func (s *spliceScene) expectKeys() {
	s.Helper()
	live := func(r *fixtureReplica) map[string]string {
		keys, _ := r.reader().keys()
		maps.DeleteFunc(keys, func(_, value string) bool { return value == "" })
		return keys
	}
	if got, want := live(s.local), live(s.leader); !maps.Equal(got, want) {
		s.Fatalf("the replica's %d keys differ from the leader's %d", len(got), len(want))
	}
}

func TestRepairFetchesOneCompactedSegment(t *testing.T) {
	for seed := range uint64(2) {
		s := newSpliceScene(t, seed, 2000e9)
		s.write(200 + s.random.IntN(100))
		s.corrupt()
		if copied := s.repair(); copied > 2*spliceSegmentBytes {
			t.Errorf("seed %d: copied %d of %d bytes", seed, copied, s.local.log.SizeBytes())
		}
		s.local.verify()
	}
}

// One replica stops compacting, and the other drops tombstones meanwhile.
func TestRepairBringsBackNoDeletedKey(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSpliceScene(t, seed, []int64{1e9, 1500e9}[seed/2%2])
			s.write(100)
			for range 2 {
				slow := []*fixtureReplica{s.source, s.local}[seed%2]
				slow.store.PauseCompaction(slow.log)
				s.write(120)
				s.corrupt()
				s.write(s.random.IntN(2) * 50)
				s.repair()
				slow.log.ResumeCompaction()
				for range 4 {
					s.write(25)
					s.expectKeys()
				}
			}
			s.local.verify()
		})
	}
}
