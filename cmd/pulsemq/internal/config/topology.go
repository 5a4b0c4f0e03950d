package config

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Topology holds CPU numbers by NUMA node and then by core. The CPUs of a core are its hardware
// threads, also called siblings.
type Topology [][][]int

// ReadTopology groups the given CPUs, keeping their order. root holds /sys. A CPU that /sys does not
// describe counts as a core of its own, and all CPUs without a NUMA node count as one node.
func ReadTopology(root fs.FS, cpus []int) Topology {
	var t Topology
	nodes, cores := make(map[string]int), make(map[[2]string]int)
	for _, cpu := range cpus {
		dir := fmt.Sprintf("sys/devices/system/cpu/cpu%d/", cpu)
		var node string
		if links, _ := fs.Glob(root, dir+"node[0-9]*"); len(links) > 0 { // the pattern is valid
			node = path.Base(links[0])
		}
		n, known := nodes[node]
		if !known {
			n, nodes[node] = len(t), len(t)
			t = append(t, nil)
		}
		siblings, _ := fs.ReadFile(root, dir+"topology/thread_siblings_list")
		core := [2]string{node, cmp.Or(strings.TrimSpace(string(siblings)), strconv.Itoa(cpu))}
		c, known := cores[core]
		if !known {
			c, cores[core] = len(t[n]), len(t[n])
			t[n] = append(t[n], nil)
		}
		t[n][c] = append(t[n][c], cpu)
	}
	return t
}

// Cores returns the number of cores.
func (t Topology) Cores() (count int) {
	for _, cores := range t {
		count += len(cores)
	}
	return count
}

// CPUs returns the number of CPUs.
func (t Topology) CPUs() (count int) {
	for _, cores := range t {
		count += countCPUs(cores)
	}
	return count
}

func countCPUs(cores [][]int) (count int) {
	for _, cpus := range cores {
		count += len(cpus)
	}
	return count
}

// Place gives each thread its own CPU. It takes the number of threads of each kind, which must fit,
// and returns the CPUs of each kind. Every kind is spread over the NUMA nodes in proportion to their
// sizes.
func (t Topology) Place(threads ...int) [][]int {
	placed := make([][]int, len(threads))
	for node, share := range t.divide(threads) {
		for kind, cpus := range placeOnCores(t[node], share) {
			placed[kind] = append(placed[kind], cpus...)
		}
	}
	return placed
}

// divide returns the number of threads of each kind on each NUMA node.
func (t Topology) divide(threads []int) [][]int {
	shares, size, used := make([][]int, len(t)), make([]int, len(t)), make([]int, len(t))
	for node, cores := range t {
		shares[node], size[node] = make([]int, len(threads)), countCPUs(cores)
	}
	for kind, count := range threads {
		for range count {
			// Take the node with the fewest threads of this kind per CPU, and then of all kinds.
			best := -1
			for node := range t {
				if used[node] < size[node] && (best < 0 || cmp.Or(
					shares[node][kind]*size[best]-shares[best][kind]*size[node],
					used[node]*size[best]-used[best]*size[node]) < 0) {
					best = node
				}
			}
			shares[best][kind]++
			used[best]++
		}
	}
	return shares
}

// placeOnCores places threads on one NUMA node. Threads share a core only if there are too few
// cores, and then with their own kind where possible: they run the same code, and a spinning reactor
// does not slow a working shard. Cores are used from the last down, because CPU 0 tends to get the
// most interrupts.
func placeOnCores(cores [][]int, threads []int) [][]int {
	left := 0
	for _, count := range threads {
		left += count
	}
	placed := make([][]int, len(threads))
	var skipped []int // free siblings of placed threads
	for kind, count := range threads {
		var siblings []int // of this kind's last thread
		for range count {
			if len(siblings) == 0 || left <= len(cores) {
				skipped = append(skipped, siblings...)
				if last := len(cores) - 1; last >= 0 {
					siblings, cores = cores[last], cores[:last]
				} else {
					siblings, skipped = skipped, nil
				}
			}
			last := len(siblings) - 1
			placed[kind], siblings = append(placed[kind], siblings[last]), siblings[:last]
			left--
		}
		skipped = append(skipped, siblings...)
	}
	return placed
}

// IsolatedCPUs returns those of the given CPUs that the kernel parameter isolcpus excludes from load balancing. The kernel
// never moves a thread to or from such a CPU. root holds /sys.
func IsolatedCPUs(root fs.FS, cpus []int) []int {
	text, _ := fs.ReadFile(root, "sys/devices/system/cpu/isolated")
	return slices.DeleteFunc(ParseList(string(text)), func(cpu int) bool { return !slices.Contains(cpus, cpu) })
}
