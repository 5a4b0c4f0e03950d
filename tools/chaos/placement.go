package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// guestThreads matches the line in which the guest lists the broker's threads, as name=CPUs.
var guestThreads = regexp.MustCompile(`threads: (.*);`)

// placedThread matches a thread that runs on the right CPUs. The group is an event loop's CPU. The main thread
// keeps the process's name whatever it runs.
var placedThread = regexp.MustCompile(`^(?:(?:shard|reactor)-\d=([1-7])|worker=0|iou-wrk-\d+=0(?:-1|,[2-7])|pulsemq=0(?:-7)?)$`)

// checkPlacement checks the last list of threads in the guest's log. Each of the 4 shards and 3 reactors
// must have its own CPU. The worker pool must run on the spare CPU 0, the kernel's I/O workers there or on one
// other CPU, and the Go runtime's threads on all eight.
func checkPlacement(log string) error {
	lists := guestThreads.FindAllStringSubmatch(log, -1)
	if len(lists) == 0 {
		return errors.New("the guest has not listed the broker's threads")
	}
	list := lists[len(lists)-1][1]
	loopCPUs := map[string]bool{}
	for thread := range strings.FieldsSeq(list) {
		match := placedThread.FindStringSubmatch(thread)
		if match == nil || loopCPUs[match[1]] {
			return fmt.Errorf("%s runs on the wrong CPUs: %s", thread, list)
		}
		if match[1] != "" {
			loopCPUs[match[1]] = true
		}
	}
	if len(loopCPUs) != 7 || !strings.Contains(list, "iou-wrk") || !strings.Contains(list, "worker=") ||
		!strings.Contains(list, "pulsemq=0-7") {
		return fmt.Errorf("want 7 event loops, an io_uring worker, the worker pool and an unconfined runtime: %s", list)
	}
	return nil
}
