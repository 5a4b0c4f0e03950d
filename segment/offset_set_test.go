package segment

import (
	"math/rand/v2"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestOffsetSetsBehaveLikeBitmaps(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (set OffsetSet, bits uint64) {
		for range random.IntN(6) {
			first, n := random.IntN(50), random.IntN(12)
			set = append(set, format.OffsetRange{First: core.Offset(first), Next: core.Offset(first + n)})
			bits |= (1<<n - 1) << first
		}
		return NewOffsetSet(set...), bits
	}
	want := func(name string, set OffsetSet, bits uint64) {
		t.Helper()
		var got uint64
		for i, r := range set {
			if r.First >= r.Next || i > 0 && r.First <= set[i-1].Next {
				t.Fatalf("%s: the ranges %#v are empty, touch or are out of order", name, set)
			}
			got |= (1<<(r.Next-r.First) - 1) << r.First
		}
		if got != bits {
			t.Fatalf("%s: got %b, want %b", name, got, bits)
		}
	}
	for range 5000 {
		a, aBits := draw()
		b, bBits := draw()
		want("union", a, aBits)
		want("difference", a.Without(b), aBits&^bBits)
		want("intersection", a.Intersect(b), aBits&bBits)
	}
}
