package controller

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

func TestReplicasOfALostNodeAreRebuilt(t *testing.T) {
	w := steady(t, 4)
	w.topic("pairs", 4, 2)
	w.until(50, "every partition is led", w.served)
	w.c.RebuildAfter = 20 * time.Second
	had := w.m.Node(4).Replicas
	w.nodes[4].end()
	for range 190 {
		w.step()
	}
	if got := w.m.Node(4).Replicas; got != had || w.copiesTop > 0 {
		t.Fatalf("replicas moved before the timeout: node 4 has %d of %d", got, had)
	}
	w.until(300, "the replicas are rebuilt", func(topic *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		if topic.Name == "pairs" && a.Target != nil {
			t.Fatalf("a partition without a majority is moved: %+v", a)
		}
		return topic.Name == "pairs" || len(a.Voters) == 3 && a.Active && !slices.Contains(a.Voters, 4)
	})
	w.nodes[4].up = true
	for range 300 {
		w.step()
	}
	if got := w.m.Node(4).Replicas; got < had-2 {
		t.Errorf("node 4 has %d replicas after its return, want about %d", got, had)
	}
}

func TestANewControllerContinuesTheRebuildTimeout(t *testing.T) {
	w := steady(t, 5)
	w.nodes[4].end()
	w.c = New(1, &Peers{}, w.now)
	w.c.RebuildAfter = time.Hour
	w.c.Downtime = map[core.NodeID]time.Duration{4: time.Hour - 10*time.Second, 5: time.Hour}
	for range 50 {
		w.step()
	}
	if len(w.c.lost) > 0 {
		t.Fatalf("nodes %v are lost before the timeout", w.c.lost)
	}
	w.nodes[5].end() // it was up in between, so its count starts over
	for range 100 {
		w.step()
	}
	if !slices.Equal(w.c.lost, []core.NodeID{4}) {
		t.Fatalf("nodes %v are lost, want node 4", w.c.lost)
	}
}

func TestTheMetadataRemembersADowntimeAndARebuild(t *testing.T) {
	w := steady(t, 4)
	had := w.m.Node(4).Replicas
	restartAndRun := func(steps int) {
		if err := w.m.Restore(w.m.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
		w.c = New(1, &Peers{}, w.now)
		w.c.RebuildAfter = 20 * time.Second
		w.c.Downtime = map[core.NodeID]time.Duration{4: w.m.Node(4).Downtime}
		for range steps {
			w.step()
		}
	}
	w.nodes[4].end()
	if restartAndRun(150); len(w.c.lost) > 0 {
		t.Fatal("the node is lost after 15 of 20 seconds")
	}
	if restartAndRun(100); len(w.c.lost) == 0 {
		t.Fatalf("the node is not lost after 25 of 20 seconds; %v are recorded", w.m.Node(4).Downtime)
	}
	restartAndRun(300)
	left := w.m.Node(4).Replicas
	w.nodes[4].up = true
	restartAndRun(400)
	if n := w.m.Node(4); left > 0 || n.Replicas < had-2 || n.Downtime != 0 {
		t.Errorf("node 4 had %d replicas, %d when it was lost, and %d after its return, with a downtime of %v",
			had, left, n.Replicas, n.Downtime)
	}
}
