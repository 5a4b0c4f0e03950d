package config

import (
	"runtime"

	"github.com/pulsemq/pulsemq/core"
)

// Memory describes how much memory a process may use.
type Memory struct {
	// Max is the machine's memory, or less if a cgroup or a NUMA binding limits it. The process can't exceed it.
	Max core.Size
	// Usable is Max, or less if the kernel throttles the process earlier, as it does at systemd's MemoryHigh=.
	Usable core.Size
}

// Host describes the resources that a process may use.
type Host struct {
	CPUs   int
	Memory Memory
}

// Machine describes the broker's host. GOMAXPROCS reflects the affinity mask and the cgroup CPU
// quota, so it is read before it is changed.
func Machine() (Host, error) {
	memory, err := HostMemory()
	return Host{CPUs: runtime.GOMAXPROCS(0), Memory: memory}, err
}
