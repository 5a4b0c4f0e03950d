package thread

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// pinned holds the IDs of the threads that have called Pin.
var pinned = struct {
	sync.Mutex
	threads map[int]bool
}{threads: map[int]bool{}}

// CanPin is true if this platform supports Pin.
const CanPin = true

// Pin restricts the calling thread, which must be locked to its goroutine, to one CPU.
func Pin(cpu int) error {
	pinned.Lock()
	defer pinned.Unlock()
	var set unix.CPUSet
	set.Set(cpu)
	err := unix.SchedSetaffinity(0, &set)
	if err == nil {
		pinned.threads[unix.Gettid()] = true
	}
	return err
}

// PlaceUnpinned restricts all other threads of the Go runtime to some CPUs. New threads inherit that,
// because the Go runtime never clones a locked thread.
func PlaceUnpinned(cpus []int) error {
	pinned.Lock()
	defer pinned.Unlock()
	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	// A thread may start another before it is moved, so repeat until there is no new one.
	for seen, found := map[int]bool{}, true; found; {
		tasks, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		found = false
		for _, task := range tasks {
			id, _ := strconv.Atoi(task.Name())
			if seen[id] || pinned.threads[id] || isKernelWorker(task.Name()) {
				continue
			}
			seen[id], found = true, true
			// The thread may have ended, or the CPUs may have left the process's cpuset.
			if err := unix.SchedSetaffinity(id, &set); err != nil &&
				!errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.EINVAL) {
				return err
			}
		}
	}
	return nil
}

// isKernelWorker reports whether a thread belongs to io_uring, which places its own threads.
func isKernelWorker(id string) bool {
	name, _ := os.ReadFile("/proc/self/task/" + id + "/comm")
	return strings.HasPrefix(string(name), "iou-")
}

// UnpinnedTime returns the CPU time that the process has used outside its pinned threads.
func UnpinnedTime() time.Duration {
	pinned.Lock()
	defer pinned.Unlock()
	used := cpuTime(unix.CLOCK_PROCESS_CPUTIME_ID)
	for id := range pinned.threads {
		used -= cpuTime(^int32(id)<<3 | 6) // the ID that pthread_getcpuclockid(3) returns
	}
	return used
}

func cpuTime(clock int32) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(clock, &t) // a thread that has ended counts as 0
	return time.Duration(t.Nano())
}
