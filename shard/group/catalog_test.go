package group

import (
	"testing"
	"time"
)

// An outdated metadata view revokes nothing. A member that joins with one gets its topics from the
// next current view.
func TestStaleMetadataRevokesNothing(t *testing.T) {
	now := int64(time.Hour)
	topics := &catalog{order: []string{"a", "b"}}
	topics.set("a", 1, 2)
	older := topics.clone()
	topics.set("b", 2, 2)
	g := New("g", Stream, 0, 1)
	join := func(id string, view *catalog, names ...string) *Member {
		m, err := g.Join(&JoinParams{ID: id, SessionTimeout: int64(time.Minute),
			RebalanceTimeout: int64(time.Minute), Names: names}, view, now)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	first := join("first", topics, "a", "b")
	version := first.Version
	now += 2 * topicScanInterval
	if g.Refresh(&older, now); first.Version != version || len(g.Topics) != 2 {
		t.Fatalf("a heartbeat with an older view leaves %d topics", len(g.Topics))
	}
	topics.set("c", 3, 1)
	second := join("second", &older, "b", "c")
	if len(g.Topics) != 2 {
		t.Fatalf("a join with an older view leaves %d topics", len(g.Topics))
	}
	settle(t, g)
	if g.Refresh(topics, now); len(g.Topics) != 3 || g.Topics[2].Partitions[0].Target != second {
		t.Errorf("who has joined with an older view does not get the topic that it asks for: %d topics",
			len(g.Topics))
	}
	epoch := g.LastEpoch
	if g.Refresh(topics, now); g.LastEpoch != epoch {
		t.Error("the group looks again although nothing has changed")
	}
}
