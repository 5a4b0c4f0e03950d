package operate

import (
	"strings"
	"testing"
)

// What makes a replay is in the name of its group, and nothing else.
func TestReplayGroups(t *testing.T) {
	a, b := DeadLetterFilter{"group", "a"}, DeadLetterFilter{"reason", "b"}
	same := replayGroup("t", "", []DeadLetterFilter{a, b})
	if again := replayGroup("t", "", []DeadLetterFilter{b, a}); again != same {
		t.Errorf("%s and %s", again, same)
	}
	seen := map[string]bool{same: true}
	for _, other := range []string{replayGroup("t", "", nil),
		replayGroup("t", "", []DeadLetterFilter{a}), replayGroup("t", "x", []DeadLetterFilter{a, b}),
		replayGroup("u", "", []DeadLetterFilter{a, b}),
		replayGroup("t", "", []DeadLetterFilter{{"group", `a" "reason"="b`}})} {
		if seen[other] {
			t.Errorf("%s is that of another", other)
		}
		seen[other] = true
	}
	if long := replayGroup(strings.Repeat("t", 249), "", nil); len(long) > 200 {
		t.Errorf("%d bytes", len(long))
	}
}
