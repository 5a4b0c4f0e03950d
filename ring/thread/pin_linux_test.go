package thread

import (
	"errors"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func cpusOf(t *testing.T, thread int) (cpus []int) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(thread, &set); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; len(cpus) < set.Count(); cpu++ {
		if set.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	return cpus
}

func TestAGroupMovesAndCountsOnlyItsOwnThreads(t *testing.T) {
	all := cpusOf(t, 0)
	if len(all) < 2 {
		t.Skip("needs two CPUs")
	}
	const work = 20 * time.Millisecond
	start := func(prepare func()) int {
		started := make(chan int)
		go func() {
			for prepare(); cpuTime(currentID()) < work; {
			}
			started <- currentID()
			<-t.Context().Done()
		}()
		return <-started
	}
	var g Group
	early, shard := start(g.Join), start(func() {
		Own(Shard, 0)
		if err := Pin(all[1]); err != nil {
			t.Error(err)
		}
	})
	if err := g.Place(all[:1]); err != nil {
		t.Fatal(err)
	}
	late := start(g.Join)
	for thread, want := range map[int][]int{early: all[:1], late: all[:1], shard: all[1:2], 0: all} {
		if got := cpusOf(t, thread); !slices.Equal(got, want) {
			t.Errorf("thread %d runs on %v, want %v", thread, got, want)
		}
	}
	if got, most := g.Time(), cpuTime(early)+cpuTime(late); got < 2*work || got > most {
		t.Errorf("the group has used %v, want %v to %v", got, 2*work, most)
	}
}

func TestAnOwnedThreadHasShortSlices(t *testing.T) {
	before, err := unix.SchedGetAttr(0, 0)
	if err != nil || before.Runtime == 0 || before.Policy != unix.SCHED_NORMAL {
		t.Skip("needs Linux 6.12 and the default scheduling policy")
	}
	Own(Shard, 0)
	if got, err := unix.SchedGetAttr(0, 0); err != nil || got.Runtime != sliceNanos || got.Nice != before.Nice {
		t.Errorf("got %+v (%v), want a slice of %d ns and the same priority", got, err, sliceNanos)
	}
}

func TestThreadsGetTheirCPUsBackAfterAReset(t *testing.T) {
	all := cpusOf(t, 0)
	if len(all) < 2 {
		t.Skip("needs two CPUs")
	}
	var g Group
	started := make(chan int)
	go func() {
		g.Join()
		if err := Pin(all[1]); err != nil {
			t.Error(err)
		}
		started <- currentID()
		<-t.Context().Done()
	}()
	id := <-started
	for _, c := range []struct {
		set, want           []int
		repinned, displaced int
	}{
		{all[1:2], all[1:2], 0, 0},
		{all, all[1:2], 1, 0},
		{all[:1], all[:1], 0, 1},
		{all, all[1:2], 1, 0},
	} {
		if err := place(id, c.set); err != nil {
			t.Fatal(err)
		}
		repinned, displaced := Repin()
		if got := cpusOf(t, id); !slices.Equal(got, c.want) || repinned != c.repinned || displaced != c.displaced {
			t.Errorf("%+v: the thread runs on %v, with %d repinned and %d displaced", c, got, repinned, displaced)
		}
	}
	if err := errors.Join(g.Place(all[:1]), place(id, all), g.Restore()); err != nil || !slices.Equal(cpusOf(t, id), all[:1]) {
		t.Errorf("the restored group runs on %v (%v), want %v", cpusOf(t, id), err, all[:1])
	}
}

func TestPlaceAllMovesEveryThread(t *testing.T) {
	all := cpusOf(t, 0)
	if len(all) < 2 {
		t.Skip("needs two CPUs")
	}
	started := make(chan int)
	go func() {
		Own(Shard, 0)
		started <- currentID()
		<-t.Context().Done()
	}()
	other := <-started
	for _, cpus := range [][]int{all[:1], all} {
		if err := PlaceAll(cpus); err != nil || !slices.Equal(cpusOf(t, other), cpus) || !slices.Equal(cpusOf(t, 0), cpus) {
			t.Errorf("threads run on %v and %v (%v), want %v", cpusOf(t, other), cpusOf(t, 0), err, cpus)
		}
	}
}
