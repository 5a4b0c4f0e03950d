package progress_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// growingTopic is topic "t", which consumer group "g" reads.
type growingTopic struct {
	*shardtest.Node
	memberEpoch int64
	epoch       int64 // the last owner epoch
}

func newGrowingTopic(t *testing.T, partitions uint32) *growingTopic {
	g := &growingTopic{Node: shardtest.New(t, 2)}
	g.Create("t", partitions)
	g.Groups()
	g.memberEpoch = g.Join("g", "m", "", "t").MemberEpoch
	for number := range int(partitions) {
		shardtest.ProduceN(g.Node, g.id(number), 1, 5, 10)
	}
	return g
}

func (g *growingTopic) id(number int) core.PartitionID {
	return g.View.TopicByName("t").Partitions[number].ID
}

// add adds a partition with five messages.
func (g *growingTopic) add() {
	number := len(g.View.TopicByName("t").Partitions)
	if a := g.Admin(&proto.AlterTopicRequest{Name: "t", Partitions: uint32(number + 1)}); a.Err != nil {
		g.T.Fatal(a.Err)
	}
	g.settle()
	shardtest.ProduceN(g.Node, g.id(number), 1, 5, 10)
}

func (g *growingTopic) settle() { queuetest.Pass(g.Node, 10*time.Second) }

// do sends a request about the group's offset, and returns the committed offset.
func (g *growingTopic) do(op mail.OffsetOp, number int, offset int64) int64 {
	g.T.Helper()
	if op == mail.OffsetOwn || op == mail.OffsetSeek {
		g.epoch++
	}
	return g.MustCommittedOffset(g.id(number),
		mail.CommittedOffset{Op: op, Group: "g", Owner: g.epoch, Offset: offset, LastEpoch: -1}).Offset
}

func (g *growingTopic) commit(number int) {
	g.do(mail.OffsetOwn, number, 0)
	g.do(mail.OffsetCommit, number, 5)
}

func (g *growingTopic) wantStart(number int, want int64) {
	g.T.Helper()
	if got := g.do(mail.OffsetOwn, number, 0); got != want {
		g.T.Fatalf("the owner of partition %d got offset %d, want %d", number, got, want)
	}
}

func TestAGroupWithAnOffsetStartsAtTheBeginningOfAnAddedPartition(t *testing.T) {
	g := newGrowingTopic(t, 2)
	g.commit(0)
	g.add()
	if got := g.do(mail.OffsetRead, 2, 0); got != -1 {
		t.Errorf("a partition that no SDK consumer has owned has offset %d, want none", got)
	}
	if got := lag(g.Node, "g").Records; got != 0 {
		t.Errorf("the lag metric counts %d messages in a partition that nobody has owned, want 0", got)
	}
	g.wantStart(2, 0)
	if got := g.do(mail.OffsetRead, 2, 0); got != 0 {
		t.Errorf("the takeover stored offset %d, want 0", got)
	}
	g.wantStart(1, -1)
}

func TestAGroupWithoutAnOffsetChoosesItsStartInAnAddedPartition(t *testing.T) {
	g := newGrowingTopic(t, 1)
	g.wantStart(0, -1)
	g.add()
	g.commit(0) // too late for that partition
	shardtest.PowerLoss(g.Node)
	g.settle()
	g.wantStart(1, -1)
}

func TestAnAddedPartitionIsMarkedAfterACrash(t *testing.T) {
	g := newGrowingTopic(t, 1)
	g.commit(0)
	dropped := 0
	g.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageSetOffset {
			dropped++
		}
		return m.Kind == mail.MessageSetOffset
	}
	if g.add(); dropped == 0 {
		t.Fatal("no request was dropped")
	}
	g.Intercept = nil
	shardtest.PowerLoss(g.Node)
	g.settle()
	g.wantStart(1, 0)
}

func TestLeavingATopicForgetsTheStartInAnAddedPartition(t *testing.T) {
	g := newGrowingTopic(t, 1)
	g.commit(0)
	g.add()
	for _, request := range []proto.Message{
		&proto.LeaveGroupRequest{Group: "g", MemberID: "m", MemberEpoch: g.memberEpoch},
		&proto.DeleteOffsetsRequest{Group: "g", TopicID: g.View.TopicByName("t").ID},
	} {
		if a := g.One(g.GroupRequest("g", request)); a.Err != nil {
			t.Fatal(a.Err)
		}
	}
	g.epoch = 1 << 20
	g.wantStart(1, -1)
}

// pulsectl group lag and the HTTP API count lag in every partition of this list.
func TestAnAddedPartitionIsListedOnlyOnceItHasAnOwner(t *testing.T) {
	g := newGrowingTopic(t, 1)
	g.commit(0)
	g.add()
	listed := func() []mail.CommittedOffsetState {
		return g.Owner(g.id(1)).Parts(g.id(1)).Offsets.AppendCommitted(nil, "g")
	}
	if got := listed(); len(got) != 0 {
		t.Errorf("a partition that nobody has owned is listed as %+v", got)
	}
	if g.wantStart(1, 0); len(listed()) != 1 {
		t.Error("the partition is not listed after the takeover")
	}
}

// A queue group has only an offset between a reset and its first lease, so it gets a mark like a consumer group.
func TestAMarkedQueueGroupHasMetrics(t *testing.T) {
	g := newGrowingTopic(t, 1)
	g.do(mail.OffsetSeek, 0, 5)
	g.add()
	g.Worker(g.id(1), 1).Lease(0)
	if got := lag(g.Node, "g"); got.Partitions != 2 || got.Records != 5 {
		t.Errorf("the metrics count %d jobs in %d partitions, want 5 in 2", got.Records, got.Partitions)
	}
}

func TestATakeoverReportsThatItsStartInAnAddedPartitionWasDeleted(t *testing.T) {
	for turns := range 8 {
		g := newGrowingTopic(t, 1)
		g.commit(0)
		g.add()
		g.Send(&mail.Request{Kind: mail.RequestGroupOffset, Partition: g.id(1), LeaderEpoch: -1,
			Body: &mail.CommittedOffset{Op: mail.OffsetOwn, Group: "g", Owner: 9}})
		for range turns {
			g.Turn()
		}
		for _, a := range g.Ask(mail.Request{Kind: mail.RequestTrim, Partition: g.id(1), LeaderEpoch: -1, Offset: 3}) {
			if s, ok := a.Body.(*mail.CommittedOffsetState); ok && (s.Offset < int64(s.LogStartOffset)) != (s.Err != nil) {
				t.Errorf("with a trim after %d turns, the takeover got offset %d, log start %d and error %v",
					turns, s.Offset, s.LogStartOffset, s.Err)
			}
		}
	}
}

// TestStartsInAddedPartitionsMatchAModel mixes new partitions with takeovers, commits, resets and power failures.
func TestStartsInAddedPartitionsMatchAModel(t *testing.T) {
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 0))
		g, starts, committed := newGrowingTopic(t, 2), []int64{-1, -1}, false
		for range 12 {
			number := random.IntN(len(starts))
			switch random.IntN(6) {
			case 0, 1:
				g.add()
				if starts = append(starts, -1); committed {
					starts[len(starts)-1] = 0
				}
			case 2:
				g.commit(number)
				starts[number], committed = 5, committed || number < 3
			case 3:
				g.do(mail.OffsetSeek, number, 3)
				starts[number], committed = 3, committed || number < 3
			case 4:
				shardtest.PowerLoss(g.Node)
				g.settle()
			case 5:
				g.wantStart(number, starts[number])
			}
		}
		for number, start := range starts {
			g.wantStart(number, start)
		}
	}
}
