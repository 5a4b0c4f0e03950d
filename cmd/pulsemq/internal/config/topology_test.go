package config

import (
	"fmt"
	"slices"
	"testing"
	"testing/fstest"
)

// host returns the /sys of a machine, given the core and NUMA node of each CPU. A negative node
// means that the CPU has none.
func host(cpus int, locate func(cpu int) (core, node int)) fstest.MapFS {
	root, siblings := make(fstest.MapFS), make(map[int]string)
	for cpu := range cpus {
		core, _ := locate(cpu)
		siblings[core] += fmt.Sprint(cpu, ",")
	}
	for cpu := range cpus {
		dir := fmt.Sprintf("sys/devices/system/cpu/cpu%d/", cpu)
		core, node := locate(cpu)
		root[dir+"topology/thread_siblings_list"] = &fstest.MapFile{Data: []byte(siblings[core])}
		if node >= 0 {
			root[fmt.Sprint(dir, "node", node)] = &fstest.MapFile{}
		}
	}
	return root
}

func upTo(n int) (cpus []int) {
	for cpu := range n {
		cpus = append(cpus, cpu)
	}
	return cpus
}

// The common ways in which Linux numbers 32 CPUs.
var (
	siblingsApart    = host(32, func(cpu int) (int, int) { return cpu % 16, 0 })
	siblingsAdjacent = host(32, func(cpu int) (int, int) { return cpu / 2, 0 })
	twoSockets       = host(32, func(cpu int) (int, int) { return cpu, cpu / 16 })
	socketsAlternate = host(32, func(cpu int) (int, int) { return cpu % 16, cpu % 2 })
	fourSiblings     = host(32, func(cpu int) (int, int) { return cpu / 4, cpu / 16 * 8 })
	// Eight cores with two siblings, and sixteen without.
	hybrid = host(32, func(cpu int) (int, int) { return max(cpu/2, cpu-8), 0 })
	// Some CPUs belong to no NUMA node.
	partlyNUMA = host(32, func(cpu int) (int, int) { return cpu % 16, cpu%16/6 - 1 })
)

func TestParsePosition(t *testing.T) {
	for name, c := range map[string]struct {
		root    fstest.MapFS
		allowed []int
		threads []int // shards, replication threads, reactors
		want    string
	}{
		"two CPUs": {nil, upTo(2), []int{1, 0, 1}, "[[1] [] [0]]"},
		"a cpuset": {nil, []int{2, 3, 8, 9}, []int{2, 0, 1}, "[[9 8] [] [3]]"},
		"few threads get whole cores": {siblingsAdjacent, upTo(32), []int{2, 1, 2},
			"[[31 29] [27] [25 23]]"},
		"a cpuset that splits cores": {siblingsApart, []int{0, 1, 2, 16}, []int{2, 0, 2},
			"[[2 1] [] [16 0]]"},
		"siblings apart": {siblingsApart, upTo(32), []int{16, 4, 9},
			"[[31 15 30 14 29 13 28 12 27 11 26 10 25 9 24 8] [23 7 22 6] [21 5 20 4 19 3 18 17 16]]"},
		"siblings adjacent": {siblingsAdjacent, upTo(32), []int{16, 4, 9},
			"[[31 30 29 28 27 26 25 24 23 22 21 20 19 18 17 16] [15 14 13 12] [11 10 9 8 7 6 5 3 1]]"},
		"two sockets": {twoSockets, upTo(32), []int{16, 4, 9},
			"[[15 14 13 12 11 10 9 8 31 30 29 28 27 26 25 24] [7 6 23 22] [5 4 3 2 1 21 20 19 18]]"},
		"sockets alternate": {socketsAlternate, upTo(32), []int{16, 4, 9},
			"[[30 14 28 12 26 10 24 8 31 15 29 13 27 11 25 9] [22 6 23 7] [20 4 18 2 16 21 5 19 17]]"},
	} {
		if got := fmt.Sprint(ReadTopology(c.root, c.allowed).Place(c.threads...)); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestEveryThreadGetsItsOwnCPU(t *testing.T) {
	for i, root := range []fstest.MapFS{nil, siblingsApart, siblingsAdjacent, twoSockets,
		socketsAlternate, fourSiblings, hybrid, partlyNUMA} {
		for _, allowed := range [][]int{upTo(32), upTo(19), upTo(32)[7:], {5}} {
			topology := ReadTopology(root, allowed)
			for shards := range len(allowed) + 1 {
				for reactors := range len(allowed) - shards - shards/4 + 1 {
					placed := topology.Place(shards, shards/4, reactors)
					all := slices.Concat(placed...)
					slices.Sort(all)
					if len(placed[0]) != shards || len(placed[2]) != reactors ||
						len(slices.Compact(slices.Clone(all))) != shards+shards/4+reactors ||
						slices.ContainsFunc(all, func(cpu int) bool { return !slices.Contains(allowed, cpu) }) {
						t.Fatalf("host %d, CPUs %v: %d shards and %d reactors got %v", i, allowed,
							shards, reactors, placed)
					}
				}
			}
		}
	}
}
