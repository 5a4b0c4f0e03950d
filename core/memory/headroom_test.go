package memory

import (
	"slices"
	"testing"
	"time"
)

func TestHeadroom(t *testing.T) {
	const slow, fast = time.Second, 100 * time.Millisecond
	steady := func(live int) []int { return slices.Repeat([]int{live}, fullHeapChecks) }
	for _, c := range []struct {
		name              string
		live              []int
		heapMax, resident int
		want              Headroom
	}{
		{"idle arenas leave a twelfth of the limit", steady(80), 640, 0, Headroom{740, 0, slow}},
		{"busy arenas leave half of the rest", steady(80), 640, 440, Headroom{670, 0, slow}},
		{"lent memory is not spare", steady(80), 740, 440, Headroom{740, 0, slow}},
		{"a half-full heap is checked often", steady(320), 640, 500, Headroom{640, 0, fast}},
		{"arenas shrink before the heap is full", steady(520), 640, 500, Headroom{640, 35, fast}},
		{"a brief peak doesn't raise the limit", append(steady(80), 800, 80), 640, 500, Headroom{640, 350, fast}},
		{"a lasting excess raises it", steady(800), 640, 500, Headroom{910, 350, fast}},
		{"an old peak is forgotten", append(steady(800), steady(80)...), 640, 500, Headroom{640, 0, slow}},
	} {
		var samples HeapSamples
		for _, live := range c.live {
			samples.Add(live, 10)
		}
		if got := (Split{Limit: 1200, Heap: 640, Arenas: 500}).Headroom(samples, c.heapMax, c.resident); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
