package group_test

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// Commits move forward and backward, across several epoch reservations and power losses.
func TestKafkaCommitsAreDurable(t *testing.T) {
	n := newKafkaNode(t, 1)
	for i := range int64(1100) {
		offset := i * 7 % 13
		expect(t, "commit", n.offsets(mail.OffsetsCommit, "", -1, offset)[0].Code, proto.CodeNone)
		if i == 3 || i == 1090 {
			shardtest.PowerLoss(n.Node)
		}
		expect(t, "committed", n.committed(), offset)
	}
}

func TestKafkaCommitOfTheSameOffsetWritesNothing(t *testing.T) {
	n := newKafkaNode(t, 1)
	for range 3 {
		n.offsets(mail.OffsetsCommit, "", -1, 5)
	}
	expect(t, "frames", n.Machines[0].Parts(0).Progress.Counts.OffsetFrames, 1)
}

func TestASlowFetchOfOffsetsTakesSeveralTurns(t *testing.T) {
	n := newKafkaNode(t, 1)
	n.offsets(mail.OffsetsCommit, "", -1, 5, 6, 7, 8)
	n.SlowCPU()
	b := &mail.GroupOffsets{Op: mail.OffsetsFetch}
	for i := range n.topic.Partitions {
		b.Offsets = append(b.Offsets, mail.GroupOffset{Topic: n.topic, Number: core.PartitionNumber(i)})
	}
	n.Send(new(n.request("", b)))
	for range b.Offsets {
		n.Turn()
		expect(t, "responses after a few turns", len(n.Responses()), 0)
	}
	n.RunUntilIdle()
	expect(t, "responses", len(n.Responses()), 1)
	expect(t, "the last offset", b.Offsets[3].Offset, 8)
}

// A retry of an earlier commit never undoes a later one.
func TestKafkaCommitsWithFaultyMessages(t *testing.T) {
	for seed := range uint64(10) {
		n := newKafkaNode(t, 3)
		n.Faults = shardtest.NewFaults(seed)
		retry := func(op mail.OffsetsOp, offsets ...mail.GroupOffset) []mail.GroupOffset {
			for {
				b := &mail.GroupOffsets{Op: op, Generation: -1, Offsets: offsets}
				a := n.AskLossy(n.request("", b))
				if a.Err == nil {
					return b.Offsets
				}
				shardtest.WantCode(t, a.Err, proto.CodeTimedOut)
			}
		}
		for _, offset := range []int64{9, 2, 5} {
			retry(mail.OffsetsCommit, mail.GroupOffset{Topic: n.topic, Offset: offset},
				mail.GroupOffset{Topic: n.topic, Number: 3, Offset: offset, Metadata: "note"})
			n.Replay()
			got := retry(mail.OffsetsFetchAll)
			if len(got) != 2 || got[0].Offset != offset || got[1].Offset != offset ||
				got[1].Metadata != "note" {
				t.Fatalf("seed %d: %+v after a commit of %d", seed, got, offset)
			}
		}
	}
}

// formerLeaderView is an outdated view, in which node 2 leads every partition.
type formerLeaderView struct{ core.View }

func (v formerLeaderView) TopicsAfter(name string, each func(*core.Topic) bool) {
	v.View.TopicsAfter(name, func(t *core.Topic) bool {
		former := *t
		former.Partitions = slices.Clone(t.Partitions)
		for i := range former.Partitions {
			former.Partitions[i].Leader = 2
		}
		return each(&former)
	})
}

// Leaders can change while a request waits for its coordinator.
func TestKafkaFetchOfAllOffsetsAfterALeaderChange(t *testing.T) {
	n := newKafkaNode(t, 2)
	n.offsets(mail.OffsetsCommit, "", -1, 1, 2)
	b := &mail.GroupOffsets{Op: mail.OffsetsFetchAll}
	r := n.request("", b)
	r.Body.(*mail.GroupCommand).View = formerLeaderView{n.View}
	if responses := n.Ask(r); len(responses) != 1 || responses[0].Err != nil {
		t.Fatalf("got %+v, want one successful response", responses)
	}
	expect(t, "offsets", len(b.Offsets), 2)
}

// Omitting the partition would tell the client that the group has never committed there.
func TestKafkaFetchOfAllOffsetsReportsAPartitionThatCannotBeOpened(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a test cluster starts only once it leads every partition")
	n := newKafkaNode(t, 2)
	shardtest.ProduceN(n.Node, n.topic.Partitions[1].ID, 1, 1, 200<<10) // creates a segment
	n.offsets(mail.OffsetsCommit, "", -1, 7, 1)
	n.Stop()
	fs := n.Disks[0].Dir.FS.Crash(1, mem.CrashOptions{})
	fs.Inject(&mem.Fault{Path: format.PartitionDir(n.topic.ID, 1) + "/*", Count: -1})
	unopened := 0
	n.OpenFailed = func(error) { unopened++ }
	n.Restart(fs)
	expect(t, "partitions that could not be opened", unopened, 1)

	got := n.offsets(mail.OffsetsFetchAll, "", 0)
	if len(got) != 2 || got[0].Offset != 7 || got[1].Number != 1 || got[1].Code == proto.CodeNone {
		t.Errorf("got %+v, want offset 7 for partition 0 and an error for partition 1", got)
	}
}

func TestKafkaOffsetDelete(t *testing.T) {
	n := newKafkaNode(t, 2)
	n.offsets(mail.OffsetsCommit, "", -1, 1, 2)
	n.offsets(mail.OffsetsDelete, "", 0, -1)
	expect(t, "left", len(n.offsets(mail.OffsetsFetchAll, "", 0)), 1)
	n.stable()
	expect(t, "while it is read", n.offsets(mail.OffsetsDelete, "", 0, -1, -1)[1].RejectCode,
		subscribedToTopic)
	expect(t, "kept", n.offsets(mail.OffsetsFetch, "", 0, -1, -1)[1].Offset, 2)
}
