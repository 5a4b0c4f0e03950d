package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"regexp"
	"strconv"
	"strings"
)

// guestThreads matches the line in which the guest lists the broker's threads, as name=CPUs.
var guestThreads = regexp.MustCompile(`threads: (.*);`)

// cpuMask has one bit for each CPU.
type cpuMask uint64

func cpuRange(first, count int) cpuMask { return (1<<count - 1) << first }

func (m cpuMask) count() int { return bits.OnesCount64(uint64(m)) }

// parseThreads returns the CPUs of each kind of thread in a list such as "shard-0=7 worker=0,8-9".
func parseThreads(list string) map[string][]cpuMask {
	kinds := map[string][]cpuMask{}
	for thread := range strings.FieldsSeq(list) {
		name, cpus, _ := strings.Cut(thread, "=")
		var mask cpuMask
		for item := range strings.SplitSeq(cpus, ",") {
			from, to, _ := strings.Cut(item, "-")
			first, _ := strconv.Atoi(from)
			last, _ := strconv.Atoi(cmp.Or(to, from))
			mask |= cpuRange(first, last-first+1)
		}
		kind := strings.TrimRight(name, "-0123456789")
		kinds[kind] = append(kinds[kind], mask)
	}
	return kinds
}

// checkPlacement checks the last list of threads in the guest's log.
func (h guestHost) checkPlacement(log string) error {
	lists := guestThreads.FindAllStringSubmatch(log, -1)
	if len(lists) == 0 {
		return errors.New("the guest has not listed the broker's threads")
	}
	list := lists[len(lists)-1][1]
	if err := h.checkThreads(parseThreads(list)); err != nil {
		return fmt.Errorf("%w: %s", err, list)
	}
	return nil
}

// checkThreads checks that each shard and reactor has its own CPU, and that each NUMA node has an equal share of the shards.
// The worker pool must run on the spare CPUs, the kernel's I/O workers there or on one shard's CPU,
// and the Go runtime's threads on all CPUs.
func (h guestHost) checkThreads(kinds map[string][]cpuMask) error {
	all, spare, perNode := cpuRange(0, h.cpus), h.spare, h.cpus/h.nodes
	used := map[string]cpuMask{} // by all threads of a kind
	for kind, masks := range kinds {
		for _, mask := range masks {
			used[kind] |= mask
		}
	}
	for kind, masks := range kinds {
		for _, mask := range masks {
			placed := map[string]bool{
				"shard":   mask.count() == 1,
				"reactor": mask.count() == 1,
				"worker":  mask == spare,
				"iou-wrk": mask&spare == spare && (mask&^spare).count() == 1 && mask&used["shard"] != 0,
				"pulsemq": mask == all || mask == spare, // the main thread keeps the process's name whatever it runs
			}
			if !placed[kind] {
				return fmt.Errorf("a thread of the kind %s runs on the wrong CPUs", kind)
			}
		}
	}
	if len(kinds["shard"]) != h.shards || len(kinds["reactor"]) != h.reactors {
		return fmt.Errorf("want %d shards and %d reactors", h.shards, h.reactors)
	}
	for n := range h.nodes {
		if (used["shard"] & cpuRange(n*perNode, perNode)).count() != h.shards/h.nodes {
			return fmt.Errorf("want %d shards on each NUMA node", h.shards/h.nodes)
		}
	}
	if used["shard"]|used["reactor"] != all&^spare || used["iou-wrk"] == 0 || used["worker"] == 0 || used["pulsemq"] != all {
		return errors.New("want an event loop on every CPU that is not spare, an io_uring worker, the worker pool and an unconfined runtime")
	}
	return nil
}
