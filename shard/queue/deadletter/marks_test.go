package deadletter

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/proto"
)

func TestMarksMatchOneStatePerMessage(t *testing.T) {
	const messages = 24
	rapid.Check(t, func(t *rapid.T) {
		var marks Marks
		var model [messages]proto.DeadLetterState
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			base := rapid.Int64Range(0, messages-1).Draw(t, "base")
			r := proto.DeadLetterRange{BaseOffset: base, NextOffset: rapid.Int64Range(base+1, messages).Draw(t, "next"),
				State: proto.DeadLetterState(rapid.IntRange(1, 2).Draw(t, "state"))}
			again, changes := rapid.Bool().Draw(t, "again"), marks.Waiting(r)
			if again {
				changes = Marks{r}
			}
			for _, change := range changes {
				marks.Set(change)
			}
			var counts [3]int64
			for offset := range int64(messages) {
				if offset >= base && offset < r.NextOffset && (again || model[offset] == proto.DeadLetterStateWaiting) {
					model[offset] = r.State
				}
				if counts[model[offset]]++; marks.State(offset) != model[offset] {
					t.Fatalf("got %v, want the states %v", marks, model)
				}
			}
			if got := marks.Count(r.State, 0, messages); got != counts[r.State] {
				t.Fatalf("%v counts %d messages as %v, want %d", marks, got, r.State, counts[r.State])
			}
			for i := 1; i < len(marks); i++ {
				if marks[i-1].NextOffset == marks[i].BaseOffset && marks[i-1].State == marks[i].State {
					t.Fatalf("%v has ranges that should have been joined", marks)
				}
			}
		}
	})
}
