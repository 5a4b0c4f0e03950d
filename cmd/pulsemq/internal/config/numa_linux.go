package config

import (
	"bufio"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// boundMemory returns the memory of the NUMA nodes that the process is bound to. It returns 0 if the process may use
// every node, or if the host doesn't say.
func boundMemory(root fs.FS) (memory core.Size) {
	text, _ := fs.ReadFile(root, "sys/devices/system/node/has_memory")
	all := ParseList(string(text))
	nodes := slices.Clone(all)
	for _, allowed := range [][]int{cpusetNodes(root), policyNodes(root)} {
		if allowed != nil {
			nodes = slices.DeleteFunc(nodes, func(node int) bool { return !slices.Contains(allowed, node) })
		}
	}
	if len(nodes) == len(all) {
		return 0
	}
	for _, node := range nodes {
		// Node 1 MemTotal:       16314208 kB
		text, _ := fs.ReadFile(root, fmt.Sprintf("sys/devices/system/node/node%d/meminfo", node))
		_, total, _ := strings.Cut(string(text), "MemTotal:")
		var kib core.Size
		if _, err := fmt.Sscanf(total, "%d", &kib); err != nil {
			return 0
		}
		memory += kib * core.KiB
	}
	return memory
}

// cpusetNodes returns the nodes that the process's cpuset allows.
func cpusetNodes(root fs.FS) []int {
	status, _ := fs.ReadFile(root, "proc/self/status")
	_, rest, _ := strings.Cut(string(status), "Mems_allowed_list:")
	list, _, _ := strings.Cut(rest, "\n")
	return ParseList(list)
}

// policyNodes returns the nodes of the memory policy that numactl --membind sets, or nil. All other policies fall back to
// any node.
func policyNodes(root fs.FS) []int {
	// Containers may block get_mempolicy. The first mapping is the program's, and shows the policy of the process:
	// 00400000 bind=static:0-1 file=/usr/bin/pulsemq mapped=1024
	maps, err := root.Open("proc/self/numa_maps")
	if err != nil {
		return nil
	}
	defer maps.Close()
	line, _ := bufio.NewReader(maps).ReadString('\n')
	fields := strings.Fields(line)
	if len(fields) < 2 || !strings.HasPrefix(fields[1], "bind") {
		return nil
	}
	_, list, _ := strings.Cut(fields[1], ":")
	return ParseList(list)
}
