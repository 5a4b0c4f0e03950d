package config

import (
	"cmp"
	"strconv"
	"strings"
)

// ParseList parses a list of CPUs or NUMA nodes in the kernel's format, such as 0-3,8. It returns nil for any other text.
func ParseList(text string) (numbers []int) {
	for item := range strings.SplitSeq(strings.TrimSpace(text), ",") {
		from, to, _ := strings.Cut(item, "-")
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(cmp.Or(to, from))
		if firstErr != nil || lastErr != nil {
			return nil
		}
		for n := first; n <= last; n++ {
			numbers = append(numbers, n)
		}
	}
	return numbers
}
