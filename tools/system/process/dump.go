package process

import (
	"fmt"
	"path"
	"regexp"
	"strings"
)

var (
	goroutineState = regexp.MustCompile(`(?m)^goroutine \d+ .*?(\[.*\]):$`)
	ownFrame       = regexp.MustCompile(`(?m)^((?:main\.|` + regexp.QuoteMeta(module) + `/).*)\(.*\)\n\t(\S+)`)
)

// summarizeDump reduces a goroutine dump to PulseMQ's own frames, and lists each distinct stack once.
func summarizeDump(dump string) string {
	var stacks []string
	counts := map[string]int{}
	for block := range strings.SplitSeq(dump, "\n\n") {
		state, frames := goroutineState.FindStringSubmatch(block), ownFrame.FindAllStringSubmatch(block, -1)
		if state == nil || frames == nil {
			continue
		}
		lines := []string{state[1]}
		for _, frame := range frames {
			lines = append(lines, strings.TrimPrefix(frame[1], module+"/")+" "+path.Base(frame[2]))
		}
		stack := strings.Join(lines, "\n\t")
		if counts[stack]++; counts[stack] == 1 {
			stacks = append(stacks, stack)
		}
	}
	var summary strings.Builder
	for _, stack := range stacks {
		fmt.Fprintf(&summary, "%d %s\n", counts[stack], stack)
	}
	return summary.String()
}
