package mirror

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestOffsetsAreProvisionalWhileTheirOutputMayBeMissing(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	_, err := source.admin.CreateQueue(source.ctx, pulsemq.QueueSpec{Name: "input", Group: "workers", Partitions: 1})
	must(t, err)
	source.create("output", 1)
	source.produce("input", 0, "a", "b", "c", "d")
	groups := []string{"processor", "workers", "moved"}
	// advance commits an offset whose output is after another producer's open transaction.
	advance := func(offset, safe int64) *kgo.Client {
		blocker := source.begin("output", fmt.Sprint("open", offset))
		source.produce("output", 0, "A")
		for _, group := range groups {
			source.commit(group, "input", offset)
			destination.awaitSafe(group, "input", offset, safe)
		}
		return blocker
	}
	m := runMirror(source, destination, Options{})
	awaitCopy(source, destination, "input", 4)
	for _, group := range groups {
		source.commit(group, "input", 1)
		destination.awaitSafe(group, "input", 1, 1)
	}
	must(t, advance(2, 1).EndTransaction(source.ctx, kgo.TryAbort))
	for _, group := range groups {
		destination.awaitSafe(group, "input", 2, 2)
	}
	if _, metadata := destination.committed("processor", "input"); metadata != "at 2" || len(destination.records("output")) != 1 {
		t.Errorf("want the source's metadata and the output once the offset is safe, got %q and %v", metadata, destination.records("output"))
	}

	advance(3, 2)
	m.stop()
	destination.commit("moved", "input", 4)
	for _, execute := range []bool{false, true} {
		destination.awaitCommitted("processor", "input", 3)
		p, err := newMirror(source, destination, Options{}).Force(destination.ctx, execute, 0)
		if must(t, err); len(p.Groups) != 2 || p.Groups[0].Reset != 1 {
			t.Errorf("execute=%v: want two groups to be reset, got %+v", execute, p.Groups)
		}
	}
	for group, want := range map[string]int64{"processor": 2, "workers": 2, "moved": 4} {
		destination.awaitSafe(group, "input", want, want)
	}
}

func TestCommitIsMergedWithTheStoredOffset(t *testing.T) {
	safe, provisional, overtaken := &checkpoint{}, &checkpoint{provisional: true}, &checkpoint{overtaken: true}
	at := func(offset int64) commit { return commit{offset, "m"} }
	for name, c := range map[string]struct {
		checkpoint       *checkpoint
		stored           commit
		source, previous int64
		want             commit
	}{
		"the safe offset stays":            {provisional, at(7).provisional(5), 9, 7, at(9).provisional(5)},
		"an unchanged offset stays safe":   {provisional, at(5), 5, 5, at(5)},
		"a reset below the safe offset":    {provisional, at(7).provisional(5), 3, 7, at(3)},
		"a group that has moved":           {provisional, at(9), 7, 5, at(9)},
		"the safe offset catches up":       {overtaken, at(9).provisional(5), 7, 9, at(9).provisional(7)},
		"an old checkpoint is not a reset": {overtaken, at(20), 7, 9, at(20)},
		"a reset above the safe offset":    {safe, at(9).provisional(5), 7, 0, at(7)},
		"a consumer has kept the metadata": {safe, commit{12, at(9).provisional(5).metadata}, 9, 9, commit{12, at(9).provisional(5).metadata}},
	} {
		stored := &pulsemq.GroupOffset{Committed: c.stored.offset, Metadata: c.stored.metadata}
		if got := c.checkpoint.merge(stored, at(c.source), c.source < c.previous); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestGroupIsCopiedAroundItsBadPartition(t *testing.T) {
	source, destination := startMirrored(t)
	source.create("down", 1)
	source.produce("down", 0, "a")
	m := runMirror(source, destination, Options{})
	awaitCopy(source, destination, "down", 1)
	m.stop()
	healthy, down := partitionKey{"t", 0}, partitionKey{"down", 0}
	commits := map[partitionKey]commit{healthy: {offset: 1}, down: {offset: 1}}
	err := m.postpone(&checkpoint{}, commits, func(topic string) ([]pulsemq.PartitionDescription, error) {
		return []pulsemq.PartitionDescription{{Err: map[string]error{"down": pulsemq.ErrNotLeader}[topic]}}, nil
	})
	if _, kept := commits[healthy]; !kept || len(commits) != 1 || !errors.Is(err, pulsemq.ErrNotLeader) {
		t.Errorf("want only the healthy partition and an error, got %v and %v", commits, err)
	}

	// A consumer that is no longer held commits and leaves between the mirror's read and its write.
	destination.alter("t", pulsemq.TopicChange{Unset: []string{keyHeldSelection}})
	_, err = m.confirmMirror(source.ctx, m.topics["t"])
	must(t, err)
	member := destination.join("g", "t")
	_, err = m.copyGroup(source.ctx, &checkpoint{}, &sourceGroup{name: "g"}, commits, nil, func(string) ([]pulsemq.PartitionDescription, error) {
		defer member.Close()
		return nil, member.CommitRecords(source.ctx, &kgo.Record{Topic: "t", Offset: 1, LeaderEpoch: -1})
	})
	if offset, _ := destination.committed("g", "t"); offset != 2 || !errors.Is(err, pulsemq.ErrGroupNotEmpty) {
		t.Errorf("the group is at offset %d after the error %v, want its consumer's offset 2", offset, err)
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

	m.stop()
	destination.advance("app.moved", "t", 5)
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
	_, err := newMirror(source, destination, Options{}).Force(destination.ctx, true, 0)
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
		g := &sourceGroup{name: group}
		_, err := m.copyGroup(source.ctx, &checkpoint{}, g, at(2), nil, func(string) ([]pulsemq.PartitionDescription, error) {
			_, err := m.copyGroup(source.ctx, &checkpoint{}, g, at(4), nil, m.confirmOnce(source.ctx))
			return nil, err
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
	must(t, source.admin.AlterQueue(source.ctx, "workers", pulsemq.QueueChange{
		Set: map[string]string{"order": "key", "max.rate": "90/m", "breaker.pause.ms": "2s", "paused": "true"}}))
	must(t, destination.admin.AlterQueue(destination.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{"max.in.flight": "1"}}))
	m := runMirror(source, destination, Options{})
	for _, finished := range []int64{1, 2} {
		source.commit("workers", "jobs", finished)
		destination.awaitCommitted("workers", "jobs", finished)
	}
	if g, err := destination.admin.DescribeGroup(destination.ctx, "workers"); err != nil || g.Kind != pulsemq.GroupQueue {
		t.Errorf("want a queue group, got %+v and %v", g, err)
	}
	destination.wantPaused(false) // the source is not demoted
	must(t, source.admin.ResumeQueue(source.ctx, "workers"))
	want, err := source.admin.QueueConfig(source.ctx, "workers")
	must(t, err)
	if got, err := destination.admin.QueueConfig(destination.ctx, "workers"); err != nil || !slices.Equal(got, want) {
		t.Errorf("want the settings %v, got %v and %v", want, got, err)
	}
	shared := &sourceGroup{name: "workers", commits: map[partitionKey]commit{}}
	if must(t, m.source.readShareOffsets(source.ctx, shared, nil)); shared.commits[partitionKey{"jobs", 0}].offset != 2 {
		t.Errorf("read as a share group, it has the offsets %v, want 2", shared.commits)
	}
	m.stop()
	destination.force()
	worker, err := destination.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"))
	must(t, err)
	defer worker.Close(destination.ctx)
	job, err := worker.Poll(destination.ctx)
	if must(t, err); job.Offset != 2 {
		t.Errorf("a worker got the job at offset %d, want the unfinished one at 2", job.Offset)
	}

	// The topic is a mirror again, but doesn't hold the group.
	destination.alter("jobs", pulsemq.TopicChange{Set: map[string]string{keyMirror: "true"}})
	m = newMirror(source, destination, Options{})
	must(t, m.findTopics(source.ctx))
	must(t, source.admin.AlterQueue(source.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{"max.rate": "1/m"}}))
	must(t, m.copyQueueSettings(source.ctx, "workers", shared.commits, m.confirmOnce(source.ctx)))
	if got, err := destination.admin.QueueConfig(destination.ctx, "workers"); err != nil || !slices.Equal(got, want) {
		t.Errorf("the settings of a group with a worker changed to %v (%v)", got, err)
	}
}
