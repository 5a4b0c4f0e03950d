package operate

import (
	"strings"
	"testing"
)

// What makes a replay is in the name of its group, and nothing else.
func TestReplayGroups(t *testing.T) {
	a, b := LetterFilter{"group", "a"}, LetterFilter{"reason", "b"}
	same := replayGroup("t", "", []LetterFilter{a, b})
	if again := replayGroup("t", "", []LetterFilter{b, a}); again != same {
		t.Errorf("%s and %s", again, same)
	}
	seen := map[string]bool{same: true}
	for _, other := range []string{replayGroup("t", "", nil),
		replayGroup("t", "", []LetterFilter{a}), replayGroup("t", "x", []LetterFilter{a, b}),
		replayGroup("u", "", []LetterFilter{a, b}),
		replayGroup("t", "", []LetterFilter{{"group", `a" "reason"="b`}})} {
		if seen[other] {
			t.Errorf("%s is that of another", other)
		}
		seen[other] = true
	}
	if long := replayGroup(strings.Repeat("t", 249), "", nil); len(long) > 200 {
		t.Errorf("%d bytes", len(long))
	}
}
