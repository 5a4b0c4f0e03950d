package core

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A queue against a slice.
func TestQueue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q Queue[*int]
		var want []*int
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			switch kind := rapid.IntRange(0, 4).Draw(t, "kind"); {
			case kind < 3 || len(want) == 0:
				item := new(int)
				q.Push(item)
				want = append(want, item)
			case kind == 3:
				if got := q.Pop(); got != want[0] {
					t.Fatal("Pop took another item than the oldest")
				}
				want = want[1:]
			default:
				if got := q.PopBack(); got != want[len(want)-1] {
					t.Fatal("PopBack took another item than the newest")
				}
				want = want[:len(want)-1]
			}
			if q.Len() != len(want) {
				t.Fatalf("%d items, want %d", q.Len(), len(want))
			}
			for i, item := range want {
				if *q.At(i) != item {
					t.Fatalf("item %d is another", i)
				}
			}
			if len(want) > 0 && *q.Front() != want[0] {
				t.Fatal("Front is not the oldest")
			}
			if kept := len(q.items) - len(slices.DeleteFunc(slices.Clone(q.items),
				func(p *int) bool { return p != nil })); kept != len(want) {
				t.Fatalf("%d items are kept alive, %d are in the queue", kept, len(want))
			}
		}
	})
}

// A queue that rests gives up what a burst needed, and only that.
func TestIdleQueueShrinks(t *testing.T) {
	var q Queue[int]
	for i := range 10 * queueKeepMax {
		q.Push(i)
	}
	if q.Shrink(); q.Len() != 10*queueKeepMax || *q.Front() != 0 {
		t.Fatal("a queue that holds something was emptied")
	}
	for q.Len() > 0 {
		q.Pop()
	}
	if q.Shrink(); len(q.items) != 0 {
		t.Fatalf("%d places are kept", len(q.items))
	}
	q.Push(7)
	if kept := len(q.items); q.Pop() != 7 {
		t.Fatal("not what was pushed")
	} else if q.Shrink(); len(q.items) != kept {
		t.Fatal("a small queue gave its memory up")
	}
}

func TestElasticQueueFollowsItsRecentUse(t *testing.T) {
	var q ElasticQueue[[8]int]
	burst := func() {
		for i := range 1000 {
			q.Push([8]int{i})
		}
		for q.Len() > 3 {
			q.Pop()
		}
		q.Trim()
	}
	if n := testing.AllocsPerRun(10, burst); n != 0 {
		t.Errorf("%v allocations under a steady load, want none", n)
	}
	if q.Trim(); len(q.items) != queueCapacityMin {
		t.Errorf("3 items keep a capacity of %d, want %d", len(q.items), queueCapacityMin)
	}
	for want := 997; want < 1000; want++ {
		if got := q.Pop()[0]; got != want {
			t.Errorf("got item %d, want %d", got, want)
		}
	}
	q.Trim()
	if q.Trim(); q.items != nil {
		t.Errorf("an unused queue keeps a capacity of %d, want none", len(q.items))
	}
}
