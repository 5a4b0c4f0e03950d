package config

import (
	"testing"
	"testing/fstest"

	"github.com/pulsemq/pulsemq/core"
)

func TestMemoryFollowsANUMABinding(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text + "\n")} }
	for _, c := range []struct {
		cpuset, policy string
		want           core.Size
	}{
		{"0-3", "default", 8 * core.GiB},
		{"1", "default", 2 * core.GiB},
		{"0,2", "default", 5 * core.GiB},
		{"0-3", "bind:2", 4 * core.GiB},
		{"1-2", "bind=static:0-1", 2 * core.GiB},
		{"0-3", "prefer:1", 8 * core.GiB},
		{"0-3", "interleave:0-1", 8 * core.GiB},
		{"2-3", "default", 8 * core.GiB}, // the size of node 3 is unknown
		{"", "", 8 * core.GiB},
	} {
		got, err := ReadMemory(fstest.MapFS{
			"proc/meminfo":                          file("MemTotal:        8388608 kB"),
			"proc/self/status":                      file("Mems_allowed:\t0f\nMems_allowed_list:\t" + c.cpuset + "\nThreads:\t1"),
			"proc/self/numa_maps":                   file("00400000 " + c.policy + " file=/bin/pulsemq mapped=9\n7f000000 bind:3 anon=1"),
			"sys/devices/system/node/has_memory":    file("0-3"),
			"sys/devices/system/node/node0/meminfo": file("Node 0 MemTotal:        1048576 kB\nNode 0 MemFree: 1 kB"),
			"sys/devices/system/node/node1/meminfo": file("Node 1 MemTotal:        2097152 kB"),
			"sys/devices/system/node/node2/meminfo": file("Node 2 MemTotal:        4194304 kB"),
		})
		if err != nil || got != (Memory{Max: c.want, Usable: c.want}) {
			t.Errorf("cpuset %q, policy %q: got %v, %v, want %v", c.cpuset, c.policy, got, err, c.want)
		}
	}
}
