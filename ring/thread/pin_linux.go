package thread

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// CanPin is true if this platform supports Pin.
const CanPin = true

// Pin restricts the calling thread, which must be locked to its goroutine, to one CPU.
func Pin(cpu int) error { return unix.SchedSetaffinity(0, cpuSet(cpu)) }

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
