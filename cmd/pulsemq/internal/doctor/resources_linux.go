package doctor

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/admin/words"
	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
)

// ringBytes is an upper bound for the memory of a shard's io_uring queues.
const ringBytes = 256 * core.KiB

func (h *host) checkCPUs() Check {
	cpus := h.allowedCPUs()
	if len(cpus) == 0 {
		return skipped("unknown")
	}
	topology := config.ReadTopology(h.root, cpus)
	b := &h.config.Broker
	detail := fmt.Sprintf("%s on %s and %s, for %s and %s", words.Counted(len(cpus), "CPU"),
		words.Counted(topology.Cores(), "core"), words.Counted(len(topology), "NUMA node"), words.Counted(b.Shards, "shard"),
		words.Counted(b.Reactors, "reactor"))
	isolated := len(config.IsolatedCPUs(h.root, cpus))
	if isolated > 0 {
		detail += fmt.Sprintf("; isolcpus has %d of the CPUs", isolated)
	}
	switch threads := b.Shards + b.Reactors; {
	case len(cpus) == 1:
		return warning(detail, "Give the broker at least 2 CPUs.")
	case isolated == len(cpus) || isolated > 0 && !b.PinThreads:
		return warning(detail,
			"The kernel doesn't balance isolated CPUs, so unpinned threads may all share one. Allow the broker a CPU that is not isolated, and keep broker.pin-threads on.")
	case threads > len(cpus):
		return warning(detail, fmt.Sprintf(
			"Lower broker.shards and broker.reactors to a total of at most %d.", len(cpus)))
	case len(topology) > 1:
		return warning(detail,
			"Messages cross between NUMA nodes. For the lowest latency, confine the broker to one node with numactl or a cpuset.")
	}
	return ok(detail)
}

func (h *host) allowedCPUs() []int {
	return config.ParseList(h.field("proc/self/status", "Cpus_allowed_list:"))
}

func (h *host) checkCPUQuota() Check {
	quota := config.CPUQuota(h.root)
	if quota == 0 {
		return ok("none")
	}
	detail := fmt.Sprintf("%g CPUs", math.Round(quota*100)/100)
	if cpus := len(h.allowedCPUs()); cpus > 0 && quota >= float64(cpus) {
		return ok(detail + ", which covers all allowed CPUs")
	}
	return warning(detail+"; the kernel pauses the broker whenever it uses up this quota",
		"Remove the CPU limit, or assign whole CPUs (docker --cpuset-cpus, Kubernetes' static CPU policy).")
}

func (h *host) checkMemory() Check {
	available, err := config.ReadMemory(h.root)
	if err != nil {
		return skipped("unknown")
	}
	limit := h.config.Memory.Limit
	detail := fmt.Sprintf("memory.limit is %s of %s", size(limit), size(available.Usable))
	if available.Usable < available.Max {
		detail += " (MemoryHigh=, or the cgroup's memory.high)"
	}
	switch advice := "Lower memory.limit to three quarters of the memory or less, or add memory."; {
	case limit > available.Max:
		return failed(detail, advice)
	case limit > available.Usable/4*3:
		return warning(detail, advice)
	}
	if needed := core.MemoryLimitNeeded(*h.config); needed > limit {
		return warning(detail, fmt.Sprintf("The configured threads and batch size need a memory.limit of %v. Raise it, or the broker will run fewer threads.", needed))
	}
	return ok(detail)
}

func (h *host) checkHugePages() Check {
	const file = "sys/kernel/mm/transparent_hugepage/enabled"
	_, rest, _ := strings.Cut(h.read(file), "[") // always [madvise] never
	switch mode, _, _ := strings.Cut(rest, "]"); {
	case mode == "":
		return skipped("this kernel or sandbox does not report transparent huge pages")
	case mode == "never":
		return warning("transparent huge pages are off", "Write madvise to /"+file+".")
	case h.field("proc/self/status", "THP_enabled:") == "0":
		return warning("transparent huge pages are off for this process",
			"Start the broker from a parent process that does not disable them.")
	default:
		return ok(mode)
	}
}

// limit returns a soft resource limit. The Go runtime has already raised that of open files.
func (h *host) limit(name string) (value int64, known bool) {
	text := h.field("proc/self/limits", name)
	if text == "unlimited" {
		return math.MaxInt64, true
	}
	value, err := strconv.ParseInt(text, 10, 64)
	return value, err == nil
}

func (h *host) checkOpenFiles() Check {
	limit, known := h.limit("Max open files")
	if !known {
		return skipped("unknown")
	}
	const advice = "Raise the limit with ulimit -n, LimitNOFILE= or docker --ulimit nofile"
	connections, err := h.connections(int(min(limit, math.MaxInt32)))
	switch wanted := h.config.Network.MaxConnections; {
	case err != nil:
		return failed(fmt.Sprintf("%d, too few to start", limit), advice+".")
	case connections < wanted:
		return warning(fmt.Sprintf("%d, enough for %d of %d connections", limit, connections, wanted),
			advice+", or lower network.max-connections.")
	}
	return ok(strconv.FormatInt(limit, 10))
}

// checkLockedMemory checks the limit that some kernel versions apply to io_uring's queues. The
// broker itself locks no memory.
func (h *host) checkLockedMemory() Check {
	limit, known := h.limit("Max locked memory")
	need := ringBytes * core.Size(h.config.Broker.Shards)
	switch {
	case h.config.Storage.Disk == core.DiskPosix:
		return skipped("used only with io_uring")
	case !known:
		return skipped("unknown")
	case limit == math.MaxInt64:
		return ok("unlimited")
	case core.Size(limit) < need:
		return warning(fmt.Sprintf("%v, but some kernels need %v for io_uring", core.Size(limit), need),
			"Raise the limit with ulimit -l, LimitMEMLOCK= or docker --ulimit memlock.")
	}
	return ok(core.Size(limit).String())
}
