package config

import (
	"fmt"
	"runtime"

	"github.com/pulsemq/pulsemq/core"
	"golang.org/x/sys/unix"
)

// HostMemory returns the memory that this process may use.
func HostMemory() (Memory, error) {
	bytes, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return Memory{}, fmt.Errorf("cannot determine the machine's memory size: %w", err)
	}
	return Memory{Max: core.Size(bytes), Usable: core.Size(bytes)}, nil
}

// Processors returns the CPUs that the process may run on, and whether it has a CPU quota.
func Processors() (allowed []int, quota bool) {
	for cpu := range runtime.NumCPU() {
		allowed = append(allowed, cpu)
	}
	return allowed, false
}
