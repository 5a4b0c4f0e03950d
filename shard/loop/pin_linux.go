package loop

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// pinThread pins the calling thread, which is locked to its goroutine, to one CPU.
func pinThread(cpu int) error {
	var set unix.CPUSet
	set.Set(cpu)
	if err := unix.SchedSetaffinity(0, &set); err != nil {
		return fmt.Errorf("cannot pin a shard to CPU %d: %w", cpu, err)
	}
	return nil
}
