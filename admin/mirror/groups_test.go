package mirror

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestOffsetsNeverRunAheadOfTheData(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("input", 1)
	source.create("output", 1)
	source.produce("input", 0, "a", "b")
	// The output lies behind another producer's open transaction, so it cannot be copied yet.
	blocker := source.begin("output", "open")
	source.produce("output", 0, "A", "B")
	source.commit("processor", "input", 2)

	m := runMirror(source, destination, Options{})
	awaitCopy(source, destination, "input", 2)
	m.awaitRounds(5)
	if offset, _ := destination.committed("processor", "input"); offset != -1 {
		t.Fatalf("the group is at offset %d although its output is missing", offset)
	}
	must(t, blocker.EndTransaction(source.ctx, kgo.TryAbort))
	destination.awaitCommitted("processor", "input", 2)
	if got := destination.records("output"); len(got) != 2 {
		t.Errorf("want the output to be there once the offset is, got %v", got)
	}
}

func TestOffsetsFollowTheSourceButNeverRewindAGroupThatAdvanced(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a", "b", "c", "d", "e")
	for _, group := range []string{"app.staying", "app.moved", "app.excluded", "other"} {
		source.commit(group, "t", 3)
	}
	o := Options{Groups: Select([]string{"app.*"}, []string{"*.excluded"})}
	m := runMirror(source, destination, o)
	destination.awaitCommitted("app.staying", "t", 3)
	destination.awaitCommitted("app.moved", "t", 3)
	source.commit("app.staying", "t", 1)
	destination.awaitCommitted("app.staying", "t", 1)
	if _, metadata := destination.committed("app.staying", "t"); metadata != "at 1" {
		t.Errorf("the commit's metadata is %q, want the source's", metadata)
	}

	member := destination.join("app.moved", "t")
	source.commit("app.moved", "t", 4)
	m.awaitRounds(5)
	if offset, _ := destination.committed("app.moved", "t"); offset != 3 {
		t.Errorf("the mirror moved a group that has a member to offset %d", offset)
	}
	m.stop()
	member.Close()
	destination.commit("app.moved", "t", 5)
	source.commit("app.staying", "t", 2)
	m = runMirror(source, destination, o)
	destination.awaitCommitted("app.staying", "t", 2)
	m.awaitRounds(2)
	for group, want := range map[string]int64{"app.moved": 5, "app.excluded": -1, "other": -1} {
		if offset, _ := destination.committed(group, "t"); offset != want {
			t.Errorf("group %s is at offset %d, want %d", group, offset, want)
		}
	}
}

func TestOffsetsOfADeletedTopicDoNotReachItsSuccessor(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "old", "old")
	source.commit("g", "t", 2)
	source.create("slow", 1)
	blocker := source.begin("slow", "open") // keeps the first offsets pending
	m := runMirror(source, destination, Options{})
	awaitCopy(source, destination, "t", 2)
	m.awaitRounds(2)

	_, err := source.admin.DeleteTopic(source.ctx, "t")
	must(t, err)
	m.awaitState("t", StateStopped, "the source has no such topic")
	_, err = destination.admin.DeleteTopic(destination.ctx, "t")
	must(t, err)
	source.create("t", 1)
	source.produce("t", 0, "new", "new", "new")
	source.commit("later", "t", 1)
	awaitCopy(source, destination, "t", 3)
	must(t, blocker.EndTransaction(source.ctx, kgo.TryAbort))
	destination.awaitCommitted("later", "t", 1)
	if offset, _ := destination.committed("g", "t"); offset != -1 {
		t.Errorf("the group is at offset %d in a topic that it has never read", offset)
	}
}

// The mirror must notice a promotion before it acts, not at its next periodic check.
func TestPromotedTopicIsLeftAlone(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a", "b")
	source.commit("g", "t", 1)
	m := runMirror(source, destination, Options{})
	destination.awaitCommitted("g", "t", 1)
	m.stop()
	_, err := newMirror(source, destination, Options{}).Force(destination.ctx, true)
	must(t, err)

	key := partitionKey{"t", 0}
	c := &checkpoint{watermarks: map[partitionKey]int64{key: 2},
		groups: []*sourceGroup{{name: "g", commits: map[partitionKey]commit{key: {offset: 2}}}}}
	if _, err := m.copyOffsets(source.ctx, c, true); err == nil {
		t.Error("the mirror changed a group's offset in a promoted topic")
	}
	if err := m.trim(source.ctx, m.topics["t"].partitions[0], 2); err == nil {
		t.Error("the mirror deleted messages from a promoted topic")
	}
}

func TestRunningMirrorKeepsThePromotionsOffsets(t *testing.T) {
	source, destination := startMirrored(t)
	source.produce("t", 0, "c", "d")
	source.commit("copied", "t", 1)
	m := runMirror(source, destination, Options{})
	destination.awaitCommitted("copied", "t", 1)
	m.stop()
	at := func(offset int64) map[partitionKey]commit { return map[partitionKey]commit{{"t", 0}: {offset: offset}} }

	// The promotion copies each group between the mirror's read and its write.
	for _, group := range []string{"copied", "new"} {
		source.commit(group, "t", 4)
		_, err := m.copyGroup(source.ctx, &sourceGroup{name: group}, at(2), nil, func(string) error {
			_, err := m.copyGroup(source.ctx, &sourceGroup{name: group}, at(4), nil, func(string) error { return nil })
			return err
		})
		if offset, _ := destination.committed(group, "t"); offset != 4 || !errors.Is(err, pulsemq.ErrStaleEpoch) {
			t.Errorf("group %s is at offset %d after the error %v, want 4 and a rejected write", group, offset, err)
		}
	}

	// The mirror's checkpoint has a reset from 3 to 2, after which the group continued at the source.
	m.copied = map[string]map[partitionKey]commit{"copied": at(3)}
	_, err := m.copyOffsets(source.ctx, &checkpoint{watermarks: map[partitionKey]int64{{"t", 0}: 4},
		groups: []*sourceGroup{{name: "copied", commits: at(2)}}}, false)
	if offset, _ := destination.committed("copied", "t"); offset != 4 || err != nil {
		t.Errorf("an outdated reset left the group at offset %d with the error %v, want 4 and none", offset, err)
	}
}

func TestQueueGroupStaysAQueueGroup(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	_, err := source.admin.CreateQueue(source.ctx, pulsemq.QueueSpec{Name: "jobs", Group: "workers", Partitions: 1})
	must(t, err)
	source.produce("jobs", 0, "a", "b", "c")
	runMirror(source, destination, Options{})
	for _, finished := range []int64{1, 2} {
		source.commit("workers", "jobs", finished)
		destination.awaitCommitted("workers", "jobs", finished)
	}
	if g, err := destination.admin.DescribeGroup(destination.ctx, "workers"); err != nil || g.Kind != pulsemq.GroupQueue {
		t.Errorf("want a queue group, got %+v and %v", g, err)
	}
	worker, err := destination.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"))
	must(t, err)
	defer worker.Close(destination.ctx)
	job, err := worker.Poll(destination.ctx)
	if must(t, err); job.Offset != 2 {
		t.Errorf("a worker got the job at offset %d, want the unfinished one at 2", job.Offset)
	}
}
