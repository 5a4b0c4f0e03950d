package core

import (
	"slices"
	"testing"
)

func TestSourceAgesOfAWideTopicAreThinnedButNeverEarly(t *testing.T) {
	for partitions, want := range map[int]Offset{2: 1_000_020, 100: 1_000_018, 1000: 0} {
		var ages []SourceAge
		for step := int64(1); step <= 32; step++ {
			ages = append(ages, SourceAge{step, slices.Repeat([]int64{1_000_000 + step}, partitions)})
		}
		s, old := MirrorState{SourceAges: FormatSourceAges(ages)}, func(at int64) bool { return at <= 20e6 }
		if got, added := s.StoredBy(1, old), s.StoredBy(PartitionNumber(partitions), old); got != want || added != 0 {
			t.Errorf("with %d partitions, got offset %d and %d in a new partition, want %d and 0", partitions, got, added, want)
		}
	}
}
