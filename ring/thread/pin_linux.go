package thread

import "golang.org/x/sys/unix"

// Pin restricts the calling thread, which must be locked to its goroutine, to one CPU.
func Pin(cpu int) error {
	var set unix.CPUSet
	set.Set(cpu)
	return unix.SchedSetaffinity(0, &set)
}
