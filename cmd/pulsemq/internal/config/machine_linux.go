package config

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"golang.org/x/sys/unix"
)

// HostMemory returns the memory that this process may use.
func HostMemory() (Memory, error) { return ReadMemory(os.DirFS("/")) }

// ReadMemory is like HostMemory for a root that holds /proc and /sys.
func ReadMemory(root fs.FS) (Memory, error) {
	memory, err := installedMemory(root)
	if err != nil {
		return Memory{}, err
	}
	if bound := boundMemory(root); bound > 0 {
		memory = min(memory, bound)
	}
	memory = capByControlGroups(root, memory, "memory.max", "memory.limit_in_bytes")
	// Version 1 doesn't throttle: its soft limit applies only while the whole machine is short of memory.
	return Memory{Max: memory, Usable: capByControlGroups(root, memory, "memory.high", "")}, nil
}

func installedMemory(root fs.FS) (core.Size, error) {
	text, err := fs.ReadFile(root, "proc/meminfo")
	if err != nil {
		return 0, fmt.Errorf("cannot determine the machine's memory size: %w", err)
	}
	var memory core.Size
	for line := range strings.Lines(string(text)) {
		// MemTotal:       16314208 kB
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "MemTotal:" {
			if memory, err = core.ParseSize(fields[1] + fields[2]); err != nil {
				return 0, fmt.Errorf("cannot determine the machine's memory size from %q: %w", line,
					err)
			}
		}
	}
	if memory == 0 {
		return 0, fmt.Errorf("cannot determine the machine's memory size: /proc/meminfo has no MemTotal")
	}
	return memory, nil
}

// capByControlGroups returns the smallest of memory and the limits in a file of this process's cgroups.
func capByControlGroups(root fs.FS, memory core.Size, unified, legacy string) core.Size {
	for _, g := range controlGroups(root, "memory") {
		// "max" is no limit, and version 1 writes a number near 2^63.
		g.each(root, unified, legacy, func(_, text string) {
			if bytes, err := strconv.ParseInt(text, 10, 64); err == nil && bytes > 0 {
				memory = min(memory, core.Size(bytes))
			}
		})
	}
	return memory
}

// Processors returns the CPUs that the process may run on, and whether a cgroup CPU quota keeps
// it from using all of them. A Kubernetes pod with exclusive CPUs has a quota that covers them.
func Processors() (allowed []int, quota bool) {
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil { // more processors than a set holds
		return nil, CPUQuota(os.DirFS("/")) > 0
	}
	for cpu := range len(set) * 64 {
		if set.IsSet(cpu) {
			allowed = append(allowed, cpu)
		}
	}
	return allowed, quotaBinds(CPUQuota(os.DirFS("/")), len(allowed))
}

func quotaBinds(quota float64, cpus int) bool { return quota > 0 && quota < float64(cpus) }

// CPUQuota returns the smallest CPU quota of this process's cgroups, in CPUs, or 0 if there is none.
func CPUQuota(root fs.FS) (cpus float64) {
	for _, g := range controlGroups(root, "cpu") {
		// "50000 100000" is half a processor, "max 100000" and -1 are no quota.
		g.each(root, "cpu.max", "cpu.cfs_quota_us", func(dir, text string) {
			if !g.unified {
				period, _ := fs.ReadFile(root, path.Join(dir, "cpu.cfs_period_us"))
				text += " " + string(period)
			}
			quota, period := 0.0, 100_000.0 // the kernel's default period
			_, _ = fmt.Sscan(text, &quota, &period)
			if quota > 0 && (cpus == 0 || quota/period < cpus) {
				cpus = quota / period
			}
		})
	}
	return cpus
}

// controlGroup is a cgroup that this process belongs to.
type controlGroup struct {
	mount, path string
	unified     bool // version 2
}

// controlGroups returns a controller's cgroups, or none if the kernel has no cgroup support.
func controlGroups(root fs.FS, controller string) (list []controlGroup) {
	text, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		// 0::/system.slice/pulsemq.service       version 2
		// 9:memory:/docker/0123456789ab          version 1
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(fields) != 3:
		case fields[0] == "0" && fields[1] == "":
			list = append(list, controlGroup{"sys/fs/cgroup", fields[2], true})
		case strings.Contains(","+fields[1]+",", ","+controller+","):
			list = append(list, controlGroup{"sys/fs/cgroup/" + controller, fields[2], false})
		}
	}
	return list
}

// each reads a file, whose name depends on the cgroup version, at every level up to the root,
// because each level limits its descendants. In a container, the lower directories may be hidden.
// An empty name means that the version has no such file.
func (g controlGroup) each(root fs.FS, unified, legacy string, read func(dir, text string)) {
	file := legacy
	if g.unified {
		file = unified
	}
	if file == "" {
		return
	}
	for group := g.path; ; group = path.Dir(group) {
		dir := path.Join(g.mount, group)
		if text, err := fs.ReadFile(root, path.Join(dir, file)); err == nil {
			read(dir, strings.TrimSpace(string(text)))
		}
		if group == "/" || group == "." || group == "" {
			return
		}
	}
}
