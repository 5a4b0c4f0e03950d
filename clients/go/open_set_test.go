package pulsemq

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestOpenSetMatchesAModel(t *testing.T) {
	const offsets = 60
	epochOf := func(offset int64) int32 { return int32(offset+20)/20 - 1 }
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		var set openSet
		model := map[int64]openRange{}
		for range 300 {
			base := random.Int64N(offsets)
			if random.IntN(3) == 0 {
				next, size := base+random.Int64N(8), len(model)
				maps.DeleteFunc(model, func(offset int64, _ openRange) bool { return base <= offset && offset < next })
				if got := set.remove(base, next); got != (len(model) < size) {
					t.Fatalf("seed %d: removing [%d, %d) returned %t", seed, base, next, got)
				}
			} else if _, has := model[base]; !has {
				model[base] = openRange{base, base + 1, epochOf(base - 1), epochOf(base), time.Duration(random.IntN(8) / 7), 0}
				set.add(model[base])
			}
			for offset := range int64(offsets) {
				if got, _ := set.find(offset); got != model[offset] {
					t.Fatalf("seed %d: got %+v at offset %d, want %+v", seed, got, offset, model[offset])
				}
			}
			if open := slices.Sorted(maps.Keys(model)); set.isEmpty() != (len(open) == 0) || len(open) > 0 && set.first() != open[0] {
				t.Fatalf("seed %d: got %+v, want the offsets %v", seed, set.ranges, open)
			}
		}
	}
}

func TestRemovingTheFirstOfManyRangesMovesNoOthers(t *testing.T) {
	var set openSet
	for i := range int64(1000) {
		set.add(openRange{base: 2 * i, next: 2*i + 1})
	}
	last := &set.ranges[999]
	if set.remove(0, 1); set.first() != 2 || last != &set.ranges[998] {
		t.Error("the remaining ranges were copied, so acks in order take quadratic time")
	}
}
