package core

import (
	"slices"
	"testing"
)

func TestSourceAgesOfAWideTopicAreThinnedButNeverEarly(t *testing.T) {
	for partitions, want := range map[int]Offset{2: 1_000_020, 400: 1_000_018, 4000: 0} {
		var ages []SourceAge
		for step := int64(1); step <= 32; step++ {
			ages = append(ages, SourceAge{step, slices.Repeat([]int64{1_000_000 + step}, partitions)})
		}
		s := MirrorState{SourceAges: PromoteSourceAges(FormatSourceAges(ages, SourceAgesBytesMax), 40, ages[31].Offsets)}
		old := func(at int64) bool { return at <= 20e6 }
		if got, added := s.StoredBy(1, 0, old), s.StoredBy(PartitionNumber(partitions), 0, old); got != want || added != 0 {
			t.Errorf("with %d partitions, got offset %d and %d in a new partition, want %d and 0", partitions, got, added, want)
		}
	}
}

func TestSourceAgesApplyOnlyToCopiedMessages(t *testing.T) {
	const pending = "pending 10:5 20:9"
	for name, c := range map[string]struct {
		ages string
		want Offset
	}{
		"before the promotion":               {pending, 0},
		"a complete copy":                    {PromoteSourceAges(pending, 40, []int64{12}), 9},
		"a partial copy":                     {PromoteSourceAges(pending, 40, []int64{7}), 7},
		"a log that began after a promotion": {PromoteSourceAges(pending, 25, []int64{12}), 0},
		"invalid text":                       {"40 10:99999999999999999999 x:3", 0},
	} {
		s := MirrorState{SourceAges: c.ages}
		if got := s.StoredBy(0, 30e6, func(int64) bool { return true }); got != c.want {
			t.Errorf("%s: %q expires up to offset %d, want %d", name, c.ages, got, c.want)
		}
	}
}
