package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// guestThreads matches the line in which the guest lists the broker's threads, as name=CPUs.
var guestThreads = regexp.MustCompile(`threads: (.*);`)

// checkPlacement checks the last list of threads in the guest's log. Each of the 4 shards and 3 reactors
// must have its own CPU. The Go runtime's threads and the kernel's I/O workers must share the eighth.
func checkPlacement(log string) error {
	lists := guestThreads.FindAllStringSubmatch(log, -1)
	if len(lists) == 0 {
		return errors.New("the guest has not listed the broker's threads")
	}
	list := lists[len(lists)-1][1]
	owners, loops := map[string]string{}, 0
	for thread := range strings.FieldsSeq(list) {
		owner, cpu, _ := strings.Cut(thread, "=")
		if strings.HasPrefix(owner, "shard-") || strings.HasPrefix(owner, "reactor-") {
			loops++
		} else {
			owner = "others"
		}
		if _, err := strconv.Atoi(cpu); err != nil || owners[cpu] != "" && owners[cpu] != owner {
			return fmt.Errorf("%s overlaps with an event loop's CPU: %s", thread, list)
		}
		owners[cpu] = owner
	}
	if loops != 7 || !strings.Contains(list, "iou-wrk") {
		return fmt.Errorf("want 7 event loops and an io_uring worker: %s", list)
	}
	return nil
}
