package config

import (
	"runtime"

	"github.com/pulsemq/pulsemq/core"
)

// Machine describes the broker's host. GOMAXPROCS reflects the affinity mask and the cgroup CPU
// quota, so it is read before it is changed.
func Machine() (core.Machine, error) {
	memory, err := memoryBytes()
	if err != nil {
		return core.Machine{}, err
	}
	return core.Machine{CPUs: runtime.GOMAXPROCS(0), MemoryBytes: memory}, nil
}
