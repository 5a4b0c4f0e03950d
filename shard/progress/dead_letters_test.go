package progress_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// deadLetters is a partition of the topic "dead" with ten messages.
type deadLetters struct {
	*shardtest.Node
	id core.PartitionID
}

func newDeadLetters(t *testing.T, change ...func(*port.Options)) deadLetters {
	n := shardtest.New(t, 1, change...)
	d := deadLetters{n, n.Create("dead", 1).Partitions[0].ID}
	shardtest.ProduceN(n, d.id, 1, 10, 10)
	return d
}

func replayed(base, next int64) proto.DeadLetterRange {
	return proto.DeadLetterRange{BaseOffset: base, NextOffset: next, State: proto.DeadLetterStateReplayed}
}

func discarded(base, next int64) proto.DeadLetterRange {
	return proto.DeadLetterRange{BaseOffset: base, NextOffset: next, State: proto.DeadLetterStateDiscarded}
}

func (d deadLetters) request(tx *mail.Transaction, m proto.Message) mail.Request {
	return mail.Request{Kind: mail.RequestGroupOffset, Partition: d.id, LeaderEpoch: -1, Wait: int64(time.Minute),
		Body: &mail.CommittedOffset{Op: mail.OffsetDeadLetters, Message: m, Transaction: tx}}
}

func (d deadLetters) mark(tx *mail.Transaction, ranges ...proto.DeadLetterRange) []mail.Response {
	return d.Ask(d.request(tx, &proto.MarkDeadLettersRequest{Ranges: ranges}))
}

func (d deadLetters) wantMarked(responses []mail.Response, want ...proto.DeadLetterRange) {
	d.T.Helper()
	if len(responses) != 1 || responses[0].Err != nil {
		d.T.Fatalf("got %+v, want one successful response", responses)
	}
	if got := responses[0].Body.(*proto.MarkDeadLettersResponse).Marked; !slices.Equal(got, want) {
		d.T.Fatalf("marked %v, want %v", got, want)
	}
}

func (d deadLetters) wantStates(waiting uint64, want ...proto.DeadLetterRange) {
	d.T.Helper()
	a := d.One(d.request(nil, &proto.DescribeDeadLettersRequest{}))
	if got, _ := a.Body.(*proto.DescribeDeadLettersResponse); a.Err != nil || got.Waiting != waiting ||
		!slices.Equal(got.Ranges, want) {
		d.T.Fatalf("got %+v and %v, want %d waiting and %v", got, a.Err, waiting, want)
	}
}

func TestOnlyWaitingDeadLettersAreMarked(t *testing.T) {
	d := newDeadLetters(t)
	d.wantMarked(d.mark(nil, discarded(2, 4)), discarded(2, 4))
	d.wantMarked(d.mark(nil, replayed(0, 6)), replayed(0, 2), replayed(4, 6))
	d.wantMarked(d.mark(nil, discarded(0, 6)))
	d.wantMarked(d.Ask(d.request(nil,
		&proto.MarkDeadLettersRequest{Ranges: []proto.DeadLetterRange{replayed(2, 3)}, Again: true})), replayed(2, 3))
	shardtest.PowerLoss(d.Node)
	d.wantStates(4, replayed(0, 3), discarded(3, 4), replayed(4, 6))
}

func TestInvalidRangesOfDeadLettersAreRejected(t *testing.T) {
	d := newDeadLetters(t)
	for _, ranges := range [][]proto.DeadLetterRange{nil, {replayed(-1, 1)}, {replayed(2, 2)}, {{NextOffset: 1}},
		{replayed(0, 3), discarded(2, 4)}} {
		shardtest.WantCode(t, d.mark(nil, ranges...)[0].Err, proto.CodeInvalidRequest)
	}
	shardtest.WantCode(t, d.mark(nil, replayed(9, 11))[0].Err, proto.CodeOffsetOutOfRange)
	d.wantStates(10)
}

func TestAReplayWaitsForAnotherThatHasTheSameDeadLetters(t *testing.T) {
	for _, commit := range []bool{true, false} {
		d := newDeadLetters(t)
		first, second := d.NewTransactionalProducer("first"), d.NewTransactionalProducer("second")
		d.wantMarked(d.mark(first.Current(), replayed(0, 4)), replayed(0, 4))
		d.wantMarked(d.mark(first.Current(), replayed(0, 4)), replayed(0, 4)) // a retry
		if early := d.mark(second.Current(), replayed(2, 6)); len(early) > 0 {
			t.Fatalf("the second replay got %+v while the first was open", early)
		}
		if commit {
			first.Commit()
			d.wantMarked(d.Responses(), replayed(4, 6))
			second.Commit()
			d.wantStates(4, replayed(0, 6))
		} else {
			first.Abort()
			d.wantMarked(d.Responses(), replayed(2, 6))
			second.Commit()
			d.wantStates(6, replayed(2, 6))
		}
	}
}

func TestAnOpenReplayKeepsItsDeadLettersThroughACrash(t *testing.T) {
	d := newDeadLetters(t)
	replay := d.NewTransactionalProducer("replay")
	d.wantMarked(d.mark(replay.Current(), replayed(0, 4)), replayed(0, 4))
	shardtest.PowerLoss(d.Node)
	responses := d.mark(nil, discarded(0, 1))
	d.Clock.Advance(3 * time.Second)
	d.RunUntilIdle()
	shardtest.WantCode(t, append(responses, d.Responses()...)[0].Err, proto.CodePartitionUnavailable)
	replay.Commit()
	d.wantStates(6, replayed(0, 4))
}

func TestProgressOfOlderReplaysCountsAndNeverExpires(t *testing.T) {
	d := newDeadLetters(t, func(o *port.Options) { o.OffsetsRetention = time.Minute })
	d.Groups()
	for _, g := range []proto.ReplayGroup{{Group: proto.ReplayGroupName("dead", ""), Committed: 3},
		{Group: proto.ReplayGroupName("dead", "", [2]string{"message", "0@7"}), Committed: 8},
		{Group: proto.ReplayGroupName("dead", "", [2]string{"key", "k"}), Committed: 10}} {
		fence := d.One(d.GroupRequest(g.Group, &proto.FenceGroupRequest{Group: g.Group})).Body.(*proto.FenceGroupResponse)
		d.MustCommittedOffset(d.id, mail.CommittedOffset{Op: mail.OffsetSeek, Group: g.Group, Owner: fence.Epoch, Offset: g.Committed})
	}
	for range 40 {
		d.Clock.Advance(5 * time.Second)
		d.RunUntilIdle()
	}
	d.wantStates(6, replayed(0, 3), replayed(7, 8))
	d.wantMarked(d.mark(nil, replayed(0, 10)), replayed(3, 7), replayed(8, 10))
}
