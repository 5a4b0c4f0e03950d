package main

import (
	"errors"
	"slices"
	"strings"
)

var errUnexpectedSkips = errors.New("make the skipped tests run, or add their reasons to tools/repo/test/expected-skips.txt")

// reasons are the beginnings of skip messages.
type reasons []string

// expectedSkips returns the reasons that the text of expected-skips.txt allows in a suite.
func expectedSkips(list, suite string) (allowed reasons) {
	applies := false
	for line := range strings.Lines(list) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			applies = slices.Contains(strings.Fields(strings.Trim(line, "[]")), suite)
		case applies:
			allowed = append(allowed, line)
		}
	}
	return allowed
}

// explain reports whether a skipped test has logged one of the reasons. The skip's message may not be the
// last one, because cleanup functions can log too.
func (r reasons) explain(log string) bool {
	for line := range strings.Lines(log) {
		message := line[len(logPrefix.FindString(line)):]
		if slices.ContainsFunc(r, func(reason string) bool { return strings.HasPrefix(message, reason) }) {
			return true
		}
	}
	return false
}
