package mirror

import (
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestGroupsLeaveATopicAtTheStandbyToo(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	for _, topic := range []string{"jobs", "other", "deleted"} {
		source.create(topic, 1)
		source.produce(topic, 0, "done", "dead", "ready")
		source.commit("readers", topic, 1)
	}
	source.work(2, byName)
	source.commit("ahead", "jobs", 1)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	destination.advance("ahead", "jobs", 2)
	for _, group := range []string{"workers", "readers", "ahead"} {
		must(t, source.admin.DeleteGroupOffsets(source.ctx, group, "jobs"))
	}
	_, err := source.admin.DeleteTopic(source.ctx, "deleted")
	must(t, err)
	m.awaitCheckpoint()
	for _, want := range []struct {
		group, topic string
		offset       int64
	}{{"workers", "jobs", -1}, {"readers", "jobs", -1}, {"readers", "other", 1}, {"readers", "deleted", 1},
		{"ahead", "jobs", 2}} {
		if got, _ := destination.committed(want.group, want.topic); got != want.offset {
			t.Errorf("got offset %d, want %+v", got, want)
		}
	}

	source.work(1, byName) // the group starts again
	m.awaitCheckpoint()
	destination.force()
	destination.wantRun("dead/1", "ready/1")
}

func TestAGroupThatHasMovedKeepsItsOffsetsIfTheSourceDeletesThem(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("quiet", 1)
	source.produce("quiet", 0, "done")
	source.commit("moved", "quiet", 1)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()
	m = runMirror(source, destination, Options{Groups: Select(nil, []string{"moved"})})
	m.awaitCheckpoint()
	must(t, source.admin.DeleteGroupOffsets(source.ctx, "moved", "quiet"))
	m.awaitCheckpoint()
	if got, _ := destination.committed("moved", "quiet"); got != 1 {
		t.Errorf("got offset %d, want 1", got)
	}
}

func TestAGroupThatIsDeletedDuringACheckpointKeepsItsOffsets(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("orders", 1)
	source.produce("orders", 0, "a")
	source.commit("deleted", "orders", 1)
	source.commit("left", "orders", 1)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()
	must(t, source.admin.DeleteGroup(source.ctx, "deleted"))
	must(t, source.admin.DeleteGroupOffsets(source.ctx, "left", "orders"))
	listed := &checkpoint{groups: []*sourceGroup{{name: "deleted"}, {name: "left"}},
		watermarks: map[partitionKey]int64{{"orders", 0}: 1}}
	must(t, m.copyDepartures(source.ctx, listed, func(string) ([]pulsemq.PartitionDescription, error) { return nil, nil }))
	for group, want := range map[string]int64{"deleted": 1, "left": -1} {
		if got, _ := destination.committed(group, "orders"); got != want {
			t.Errorf("group %s is at offset %d, want %d", group, got, want)
		}
	}
}
