package main

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// guestHost describes the hardware and the file system of a virtual machine.
type guestHost struct {
	cpus, nodes      int     // the NUMA nodes have equal shares of the CPUs
	shards, reactors int     // the broker's defaults for those CPUs
	spare            cpuMask // the CPUs that those threads leave
	fileSystem       string
}

// guestHosts has the values of the flag -host.
var guestHosts = map[string]guestHost{
	"small": {cpus: 8, nodes: 1, shards: 4, reactors: 3, spare: 1 << 0, fileSystem: "ext4"},
	"large": {cpus: 16, nodes: 2, shards: 8, reactors: 7, spare: 1 << 8, fileSystem: "xfs"},
}

const guestMemoryMiB = 2048

// format creates a drive's image with an empty file system.
func (h guestHost) format(image string) error {
	mkfs := exec.Command("mkfs.ext4", "-q", image, "2G")
	if h.fileSystem == "xfs" {
		mkfs = exec.Command("mkfs.xfs", "-q", "-d", "file,size=2g,name="+image)
	}
	if out, err := mkfs.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", mkfs.Args[0], err, out)
	}
	return nil
}

// qemuFlags returns the flags for the memory and for some CPUs, whose number is rounded down to fill the nodes evenly.
func (h guestHost) qemuFlags(cpus int) []string {
	each := cpus / h.nodes
	flags := []string{"-smp", fmt.Sprintf("%d,sockets=%d", each*h.nodes, h.nodes), "-m", strconv.Itoa(guestMemoryMiB)}
	for n := range h.nodes {
		flags = append(flags, "-object", fmt.Sprintf("memory-backend-ram,id=node%d,size=%dM", n, guestMemoryMiB/h.nodes),
			"-numa", fmt.Sprintf("node,memdev=node%d,cpus=%d-%d", n, n*each, (n+1)*each-1))
	}
	return flags
}

// check returns the guest's description of itself from its log, and an error if that is another host.
func (h guestHost) check(log string) (string, error) {
	_, rest, _ := strings.Cut(log, "host: ")
	described, _, _ := strings.Cut(rest, ";")
	nodes := "0"
	if h.nodes > 1 {
		nodes = fmt.Sprintf("0-%d", h.nodes-1)
	}
	if want := fmt.Sprintf(", %d CPUs, NUMA nodes %s, %s", h.cpus, nodes, h.fileSystem); !strings.HasSuffix(described, want) {
		return "", fmt.Errorf("the guest describes itself as %q, want Linux%s", described, want)
	}
	return described, nil
}
