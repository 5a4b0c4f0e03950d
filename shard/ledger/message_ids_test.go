package ledger

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestACountKeepsTheOldUsageUntilItEnds(t *testing.T) {
	usage := NewIDUsage(new(NodeIDUsage), 0)
	usage.Add(core.TopicID{}, 50)
	usage.BeginCount()
	usage.Count(core.TopicID{}, 20)
	usage.Add(core.TopicID{}, 1)
	during := usage.total
	if usage.EndCount(); during != 51 || usage.total != 21 {
		t.Errorf("got %d IDs during the count and %d after it, want 51 and 21", during, usage.total)
	}
}

func TestATopicsShareIncludesItsIDsOnOtherShards(t *testing.T) {
	node, greedy, late := new(NodeIDUsage), core.TopicID{1}, core.TopicID{2}
	first, second := NewIDUsage(node, 0), NewIDUsage(node, 1)
	if got := second.Available(greedy, 100); got != 80 {
		t.Errorf("an empty node has room for %d IDs, want 80", got)
	}
	first.Count(greedy, 80)
	first.EndCount()
	if got := [2]int{second.Available(greedy, 100), second.Available(late, 100)}; got != [2]int{0, 16} {
		t.Errorf("the other shard has room for %v IDs, want 0 and 16", got)
	}
}
