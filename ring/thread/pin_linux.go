package thread

import (
	"errors"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// CanPin is true if this platform supports Pin.
const CanPin = true

// Pin restricts the calling thread, which must be locked to its goroutine, to one CPU. Repin restores that.
func Pin(cpu int) error {
	if err := unix.SchedSetaffinity(0, cpuSet(cpu)); err != nil {
		return err
	}
	pinned.Lock()
	defer pinned.Unlock()
	pinned.cpus[currentID()] = cpu
	return nil
}

// pinned holds the CPU of each pinned thread, by thread ID.
var pinned = struct {
	sync.Mutex
	cpus map[int]int
}{cpus: map[int]int{}}

// Repin pins the threads again whose affinity was widened. Linux before 6.2 does that to every thread when a cpuset
// changes, or when the controller is enabled. A thread that may no longer use its CPU at all was moved on purpose, so it
// only counts as displaced.
//
// Repin also forgets threads that have ended. Call it every few seconds, before the kernel can reuse their IDs.
func Repin() (repinned, displaced int) {
	pinned.Lock()
	defer pinned.Unlock()
	for id, cpu := range pinned.cpus {
		var set unix.CPUSet
		switch {
		case unix.Tgkill(unix.Getpid(), id, 0) != nil || unix.SchedGetaffinity(id, &set) != nil:
			delete(pinned.cpus, id)
		case set == *cpuSet(cpu):
		case set.IsSet(cpu) && unix.SchedSetaffinity(id, cpuSet(cpu)) == nil:
			repinned++
		default:
			displaced++
		}
	}
	return repinned, displaced
}

// PlaceAll restricts every thread of the process to some CPUs. Later threads inherit them.
func PlaceAll(cpus []int) error {
	placed := map[string]bool{}
	for count := -1; count < len(placed); { // a thread may start another one before it is placed
		count = len(placed)
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, t := range threads {
			id, _ := strconv.Atoi(t.Name())
			if err := place(id, cpus); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
			placed[t.Name()] = true
		}
	}
	return nil
}

func cpuSet(cpus ...int) *unix.CPUSet {
	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	return &set
}

func currentID() int { return unix.Gettid() }

func place(thread int, cpus []int) error {
	err := unix.SchedSetaffinity(thread, cpuSet(cpus...))
	if errors.Is(err, unix.EINVAL) { // the CPUs have left the process's cpuset
		return nil
	}
	return err
}

func cpuTime(thread int) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(^int32(thread)<<3|6, &t) // the clock that pthread_getcpuclockid(3) returns
	return time.Duration(t.Nano())
}
