package thread

import (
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

func TestPinnedThreadsAreNeitherMovedNorCounted(t *testing.T) {
	all := cpusOf(t, 0)
	if len(all) < 2 {
		t.Skip("needs two CPUs")
	}
	const work = 20 * time.Millisecond
	started := make(chan int)
	go func() {
		Own(Shard, 0)
		if err := Pin(all[1]); err != nil {
			t.Error(err)
		}
		for cpuTime(unix.CLOCK_THREAD_CPUTIME_ID) < work {
		}
		started <- unix.Gettid()
		<-t.Context().Done()
	}()
	shard := <-started
	defer PlaceUnpinned(all)
	if err := PlaceUnpinned(all[:1]); err != nil {
		t.Fatal(err)
	}
	if own, other := cpusOf(t, shard), cpusOf(t, 0); own[0] != all[1] || len(other) != 1 || other[0] != all[0] {
		t.Errorf("the pinned thread runs on %v and this one on %v, want %d and %d", own, other, all[1], all[0])
	}
	if unpinned, total := UnpinnedTime(), cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID); unpinned > total-work {
		t.Errorf("%v of %v count as unpinned, although a pinned thread used %v", unpinned, total, work)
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
