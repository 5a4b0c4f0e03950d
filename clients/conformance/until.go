package main

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// meanwhileMark precedes each response that an until step may get before the wanted one.
const meanwhileMark = " meanwhile "

// observingVerbs change nothing, so any successful response may come before the wanted one.
var observingVerbs = []string{"assignment", "describe_group", "describe_queue", "group_offsets", "groups",
	"handling", "idle", "log", "offsets", "scheduled", "seen", "transactions"}

// checkRepeatable rejects an until step that would repeat a write or accept any error.
func (s step) checkRepeatable() error {
	if s.verb != "read" && !slices.Contains(observingVerbs, s.verb) || s.fields.Has("abort") {
		return fmt.Errorf("until can't repeat %s: run it once, and wait for its result", s.verb)
	}
	for _, allowed := range s.meanwhile {
		if allowed["error"] == "*" || allowed["error"] == "?" {
			return fmt.Errorf("meanwhile error=%s accepts any error: name the one that you expect", allowed["error"])
		}
	}
	return nil
}

// mayRepeat reports whether the step continues after a response that is not the wanted one. Errors must be
// listed, and so must the messages that a read skips.
func (s step) mayRepeat(got line.Fields) bool {
	listed := slices.ContainsFunc(s.meanwhile, func(allowed line.Fields) bool { return check(got, allowed) == nil })
	return s.until && (listed || s.verb != "read" && !got.Has("error"))
}
