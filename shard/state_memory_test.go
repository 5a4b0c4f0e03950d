package shard_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

const stateBytes = 256 << 10

// stateOf waits for the next count, and returns the first shard's.
func stateOf(n *shardtest.Node) shard.StateMemory {
	n.Clock.Advance(2 * time.Second)
	n.RunUntilIdle()
	return n.Machines[0].Snapshot().StateMemory
}

func total(s shard.StateMemory) int {
	return s.PartitionMemory + s.ProducerMemory + s.MessageIDMemory + s.TransactionMemory + s.GroupMemory +
		s.JobMemory + s.ScheduleMemory
}

// fillState calls grow until it is rejected for lack of memory, and returns how often it succeeded.
func fillState(n *shardtest.Node, grow func(i int) *proto.Error) int {
	n.T.Helper()
	for i := range 10_000 {
		n.Clock.Advance(20 * time.Millisecond)
		if err := grow(i); err != nil {
			if shardtest.WantCode(n.T, err, proto.CodeOverloaded); !strings.Contains(err.Text, "memory.limit") {
				n.T.Fatalf("the error does not name the limit: %v", err)
			}
			if s := stateOf(n); !s.StateMemoryFull || total(s) > stateBytes*21/20 || total(s) < stateBytes*2/3 {
				n.T.Fatalf("request %d was rejected with %+v, want nearly %d bytes, and a report", i, s, stateBytes)
			}
			return i
		}
	}
	n.T.Fatal("nothing was rejected")
	return 0
}

func produceAs(n *shardtest.Node, id core.PartitionID, producer int, sequence int32) mail.Response {
	return n.One(n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: int64(producer), Sequence: sequence}))
}

func restartWith(n *shardtest.Node, bytes int) {
	n.Restart(n.Disks[0].Dir.FS.Crash(7, mem.CrashOptions{}), shardtest.LimitState(bytes, nil))
}

func TestProducersAreEvictedOnlyOnceTheyNoLongerRetry(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	partitions := n.Create("t", 2, "producer.overload", "delay").Partitions
	flooded, other := partitions[0].ID, partitions[1].ID
	fit := fillState(n, func(i int) *proto.Error { return produceAs(n, flooded, 1+i, 0).Err })
	if a := produceAs(n, other, 1, 0); a.Err != nil {
		t.Errorf("a partition without producers has no room for one: %v", a.Err)
	}
	n.Clock.Advance(4 * time.Minute)
	shardtest.WantCode(t, produceAs(n, flooded, 1+fit, 0).Err, proto.CodeOverloaded)
	stateOf(n)
	if a := produceAs(n, flooded, 1, 0); a.Err != nil || a.Offset != 0 {
		t.Errorf("a retry after 4 minutes got %+v, want its first offset", a)
	}
	if a := produceAs(n, flooded, 2, 1); a.Err != nil {
		t.Errorf("a known producer cannot continue: %v", a.Err)
	}

	n.Clock.Advance(2 * time.Minute)
	shardtest.WantCode(t, produceAs(n, flooded, 1+fit, 0).Err, proto.CodeOverloaded)
	stateOf(n)
	for producer, sequence := range map[int]int32{1 + fit: 0, 2: 2} {
		if a := produceAs(n, flooded, producer, sequence); a.Err != nil {
			t.Errorf("producer %d, after the idle ones were evicted: %v", producer, a.Err)
		}
	}
}

// announce tells a node about the memory of another one.
func announce(n *shardtest.Node, free, wanted int) {
	body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(free)), uint64(wanted))
	n.Machines[0].Message(&mail.Message{Kind: mail.MessageMemory, From: mail.Address{Node: 9}, Body: body})
}

func TestALeaderAdmitsOnlyWhatItsFollowersHaveRoomFor(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1).Partitions[0].ID
	stateOf(n)
	n.Machines[0].AddVoter(id, 9)
	announce(n, stateBytes/8, 0)
	fit := 0
	for produceAs(n, id, 1+fit, 0).Err == nil {
		fit++
	}
	if got := stateOf(n).ProducerMemory; got < stateBytes/10 || got > stateBytes/7 {
		t.Fatalf("producers got %d bytes, want about the %d that the follower has free", got, stateBytes/8)
	}
	shardtest.WantCode(t, produceAs(n, id, 1+fit, 0).Err, proto.CodeOverloaded)
	if a := produceAs(n, id, 1, 1); a.Err != nil {
		t.Errorf("a known producer cannot continue: %v", a.Err)
	}
	announce(n, stateBytes, 0)
	if a := produceAs(n, id, 1+fit, 0); a.Err != nil {
		t.Errorf("after the follower has made room: %v", a.Err)
	}
	if n.Machines[0].Options.Cluster == nil {
		return
	}
	announce(n, -stateBytes, 0)
	if room := n.Machines[0].StateRoom(id, ledger.Producers); room < 0 {
		t.Errorf("another node's excess has overdrawn this one by %d bytes, which stops existing groups", -room)
	}
	shardtest.WantCode(t, produceAs(n, id, 2+fit, 0).Err, proto.CodeOverloaded)
	n.Clock.Advance(time.Minute)
	stateOf(n)
	if a := produceAs(n, id, 2+fit, 0); a.Err != nil {
		t.Errorf("after the follower has gone silent: %v", a.Err)
	}
}

func TestAFullNodeLimitsOnlyItsOwnPartitions(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	partitions := n.Create("t", 2).Partitions
	stateOf(n)
	n.Machines[0].AddVoter(partitions[0].ID, 9)
	announce(n, 0, 0)
	var err *proto.Error
	for i := 1; err == nil; i++ {
		err = produceAs(n, partitions[0].ID, i, 0).Err
	}
	if !strings.HasSuffix(err.Text, "on node 9") || stateOf(n).StateMemoryFull {
		t.Errorf("want only node 9 reported as full, but the error is: %v", err)
	}
	for i := range 100 {
		if a := produceAs(n, partitions[1].ID, 1+i, 0); a.Err != nil {
			t.Fatalf("a partition without a replica on the full node: %v", a.Err)
		}
	}
	if announce(n, stateBytes, stateBytes); !stateOf(n).StateMemoryFull {
		t.Error("a node isn't reported as full, although it lacks the room for what a leader has rejected")
	}
}

func TestANodeEvictsOnlyIfItLacksWhatAnotherHasRejected(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1).Partitions[0].ID
	for i := range 350 {
		produceAs(n, id, 1+i, 0)
	}
	n.Clock.Advance(6 * time.Minute)
	before := stateOf(n).ProducerMemory
	if announce(n, 0, 1000); stateOf(n).ProducerMemory != before || before < stateBytes/2 {
		t.Fatalf("a node with room did not keep its %d bytes of idle producers", before)
	}
	if announce(n, stateBytes, stateBytes/2); stateOf(n).ProducerMemory >= before {
		t.Error("the idle producers still block the request that another node has rejected")
	}
}

func TestEvictionSkipsIdlePartitions(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	used := n.Create("t", 8).Partitions[3].ID
	produceAs(n, used, 1, 0)
	stateOf(n)
	if got := n.Machines[0].EvictionCandidates(); len(got) != 1 || got[0] != used {
		t.Errorf("eviction visits the partitions %v, want only %v", got, used)
	}
}

func TestACountSkipsIdlePartitionsUntilTheyChange(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(64<<20, nil))
	partitions := n.Create("t", 2100).Partitions
	before := stateOf(n)
	produceAs(n, partitions[0].ID, 1, 0)
	one := stateOf(n).ProducerMemory
	produceAs(n, partitions[1].ID, 1, 0)
	produceAs(n, partitions[2].ID, 1, 0)
	if s := stateOf(n); one == 0 || s.ProducerMemory != 3*one || s.PartitionMemory < before.PartitionMemory {
		t.Errorf("the count is %+v, want three producers of %d bytes and all partitions", s, one)
	}
	if visits := n.Machines[0].CountVisits(); visits > 1100 {
		t.Errorf("the count visited %d replicas, want about half of them", visits)
	}
}

// slowClock makes each count of memory take some time.
type slowClock struct {
	core.Clock
	machine *shard.Machine
	each    time.Duration
}

func (c slowClock) Monotonic() int64 {
	return c.Clock.Monotonic() + int64(c.machine.MemoryCounts())*int64(c.each)
}

func TestSlowCountsLeaveTimeForRequests(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id, m := n.Create("t", 1).Partitions[0].ID, n.Machines[0]
	fit := fillState(n, func(i int) *proto.Error { return produceAs(n, id, 1+i, 0).Err })
	m.Ports.Clock = slowClock{m.Ports.Clock, m, 10 * time.Millisecond}
	before := m.MemoryCounts()
	for range 1000 {
		n.Clock.Advance(time.Millisecond)
		shardtest.WantCode(t, produceAs(n, id, 1+fit, 0).Err, proto.CodeOverloaded)
	}
	if counts := m.MemoryCounts() - before; counts < 2 || counts > 12 {
		t.Errorf("got %d counts of 10 ms during a second of requests, want a tenth of the time", counts)
	}
}

func TestACountIncludesUncommittedStateOfIdlePartitions(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(64<<20, nil))
	partitions := n.Create("t", 2100).Partitions
	produceAs(n, partitions[0].ID, 1, 0)
	one := stateOf(n).ProducerMemory
	n.Held = true
	for _, p := range partitions[1:3] {
		n.Ask(n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Producer: 1}))
	}
	n.Machines[0].TrackMemory() // as a commit in any other partition would
	if got := stateOf(n).ProducerMemory; one == 0 || got != 3*one {
		t.Errorf("producers use %d bytes, want three of %d", got, one)
	}
	n.Held = false
	n.RunUntilIdle()
}

// The log still has the evicted producers, so recovery must evict them again. A producer that the restart has
// interrupted must stay, however long the broker was down.
func TestARestartStaysWithinTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions := n.Create("t", 2).Partitions
	const producers = 5000
	for _, p := range partitions {
		n.Clock.Advance(10 * time.Minute)
		n.RunUntilIdle()
		for i := range producers {
			r := n.ProduceRequest(p.ID, shardtest.BatchSpec{Records: 1, Producer: int64(1 + i)})
			if n.Send(&r); i%100 == 99 {
				n.RunUntilIdle()
			}
		}
		n.Responses()
	}
	n.Clock.Advance(30 * time.Minute)
	restartWith(n, stateBytes)
	if s, list := stateOf(n), n.Machines[0].Snapshot().Partitions; list[0].Producers != 0 ||
		list[1].Producers != producers || !s.StateMemoryFull {
		t.Errorf("got %+v and %+v, want only the producers of the second partition, and a report", list, s)
	}
	if a := produceAs(n, partitions[1].ID, 1, 0); a.Err != nil || a.Offset != 0 {
		t.Errorf("a retry after the restart got %+v, want its first offset", a)
	}
	n.Clock.Advance(5 * time.Minute)
	if s := stateOf(n); total(s) > stateBytes {
		t.Errorf("the state is %+v, want at most %d bytes", s, stateBytes)
	}
}

func TestAnOutageBeforeTheLastRestartIsNotIdleTime(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1).Partitions[0].ID
	fit := fillState(n, func(i int) *proto.Error { return produceAs(n, id, 1+i, 0).Err })
	n.Clock.Advance(30 * time.Minute)
	restartWith(n, stateBytes)
	if a := produceAs(n, id, 2, 1); a.Err != nil {
		t.Fatal(a.Err)
	}
	restartWith(n, stateBytes)
	stateOf(n)
	shardtest.WantCode(t, produceAs(n, id, 1+fit, 0).Err, proto.CodeOverloaded)
	stateOf(n)
	if a := produceAs(n, id, 1, 0); a.Err != nil || a.Offset != 0 {
		t.Errorf("a retry after two restarts got %+v, want its first offset", a)
	}
}

func TestOpenTransactionsStayWithinTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1).Partitions[0].ID
	var open []*shardtest.TransactionalProducer
	write := func(int) *proto.Error {
		p := n.NewKafkaTransactionalProducer(fmt.Sprint("sink-", len(open)))
		open = append(open, p)
		return n.One(p.ProduceRequest(id, shardtest.BatchSpec{Records: 1})).Err
	}
	fit := fillState(n, write)
	for i, p := range open[:fit] {
		if p.Produce(id, 1); i%2 == 0 {
			p.Commit()
		} else {
			p.Abort()
		}
	}
	// Flink takes a new ID for each checkpoint. Its old ones are evicted, and so are the aborted ranges.
	for range 10 * fit {
		n.Clock.Advance(time.Second)
		if err := write(0); err != nil {
			t.Fatalf("transaction %d: %v", len(open), err)
		}
		open[len(open)-1].Abort()
	}
	if s := stateOf(n); total(s) > stateBytes {
		t.Errorf("the state is %+v, want at most %d bytes", s, stateBytes)
	}
	if got, want := len(n.ReadAll(id)), 2*((fit+1)/2); got != want {
		t.Errorf("a consumer gets %d records, want the %d committed ones", got, want)
	}
}

func TestPartitionsStayWithinTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	create := func(i int) *proto.Error {
		return n.Admin(&proto.CreateTopicRequest{Name: fmt.Sprint("t", i), Partitions: 4}).Err
	}
	fit := fillState(n, create)
	shardtest.WantCode(t, n.Admin(&proto.AlterTopicRequest{Name: "t0", Partitions: 20}).Err, proto.CodeOverloaded)
	if a := produceAs(n, n.View.TopicByName("t0").Partitions[0].ID, 1, 0); a.Err != nil {
		t.Errorf("the partitions leave no memory for a producer: %v", a.Err)
	}
	for _, name := range []string{"t0", "t1"} {
		if err := n.Admin(&proto.DeleteTopicRequest{Name: name}).Err; err != nil {
			t.Fatal(err)
		}
	}
	if stateOf(n); create(fit) != nil {
		t.Error("deleted topics did not free their memory")
	}
}

func TestDeletedPartitionsCountUntilTheirFilesAreGone(t *testing.T) {
	const partitions = 40
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	empty := stateOf(n).PartitionMemory
	n.Create("t", partitions)
	n.Workers[0].Held = true
	if err := n.Admin(&proto.DeleteTopicRequest{Name: "t"}).Err; err != nil {
		t.Fatal(err)
	}
	if got := stateOf(n).PartitionMemory - empty; got < partitions*2000 {
		t.Errorf("%d partitions that wait for their removal count as %d bytes", partitions, got)
	}
	n.Workers[0].Held = false
	if stateOf(n); stateOf(n).PartitionMemory > empty+2000 {
		t.Error("the partitions still count after their removal")
	}
}

func TestConcurrentCreationsShareTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 2, shardtest.LimitState(stateBytes, nil))
	for i := range 10 {
		n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: &proto.CreateTopicRequest{Name: fmt.Sprint("t", i), Partitions: 40}})
	}
	n.RunUntilIdle()
	created := 0
	for _, a := range n.Responses() {
		if a.Err == nil {
			created++
		}
	}
	if created != 1 {
		t.Errorf("%d topics were created, want the one that fits", created)
	}
}

func TestGroupsStayWithinTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	n.Create("t", 1)
	n.Groups()
	join := func(group, member string) *proto.Error {
		return n.One(n.GroupRequest(group, &proto.JoinGroupRequest{Group: group, MemberID: member,
			SessionTimeoutMs: 600_000, RebalanceTimeoutMs: 600_000, Topics: []string{"t"}})).Err
	}
	fillState(n, func(i int) *proto.Error { return join(fmt.Sprint("g", i), "m") })
	if fillState(n, func(i int) *proto.Error { return join("g0", fmt.Sprint("m", i)) }) == 0 {
		t.Error("an existing group has no room for one more member")
	}
	if err := join("g1", "m"); err != nil {
		t.Errorf("a member cannot join again: %v", err)
	}
}

func TestCommittedOffsetsStayWithinTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1).Partitions[0].ID
	shardtest.ProduceN(n, id, 1, 1, 1)
	fillState(n, func(i int) *proto.Error {
		_, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: fmt.Sprint("g", i), Owner: 1})
		return err
	})
	n.MustCommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "g0", Owner: 1, Offset: 1, Metadata: "more"})
}

func TestMessageIDsStayWithinTheMemoryForState(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1, "dedup.window.ms", "1h").Partitions[0].ID
	fillState(n, func(i int) *proto.Error {
		ids := make([]proto.Attributes, 50)
		for k := range ids {
			ids[k].ID = fmt.Appendln(nil, i, k)
		}
		return n.ProduceAttributes(id, ids...).Err
	})
}

func TestAWindowStopsGrowingButKeepsDelivering(t *testing.T) {
	const jobs = 20_000
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1, "queue.window.max", fmt.Sprint(jobs)).Partitions[0].ID
	shardtest.ProduceN(n, id, jobs/100, 100, 1)
	w := n.Worker(id, 1)
	w.Lease(0)
	leased := len(w.Credit(jobs))
	if s := stateOf(n); leased == jobs || total(s) > stateBytes || total(s) < stateBytes/2 || !s.StateMemoryFull {
		t.Fatalf("%d jobs are leased, and the state is %+v, want nearly %d bytes, and a report", leased, s, stateBytes)
	}
	for done := 0; done < jobs; leased = len(w.Wait(2 * time.Second)) {
		if leased == 0 {
			t.Fatalf("the queue stalls after %d jobs", done)
		}
		w.Ack(1, int64(done), int64(done+leased))
		done += leased
	}
}

func TestAGroupGetsItsTopicOnceThereIsMemory(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(4*stateBytes, nil))
	n.Groups()
	epoch := n.Join("g", "m", "", "late").MemberEpoch
	n.Create("late", 4)
	m := n.Machines[0]
	heartbeat := func(shortage int) (leftOut int) {
		n.Clock.Advance(3 * time.Second)
		n.RunUntilIdle()
		m.Ledger.Add(ledger.Groups, shortage) // until the next count
		if _, err := n.Heartbeat("g", "m", epoch, 0); err != nil {
			t.Fatal(err)
		}
		return m.Snapshot().GroupTopicsLeftOut
	}
	if during, after := heartbeat(8*stateBytes), heartbeat(0); during != 1 || after != 0 {
		t.Errorf("%d topics are left out during the shortage and %d after it, want 1 and 0", during, after)
	}
}

func TestOnePrincipalCannotStarveAnotherOfState(t *testing.T) {
	const bytes = 8 * stateBytes
	for name, request := range map[string]func(n *shardtest.Node, id core.PartitionID, i int) mail.Request{
		"producers": func(n *shardtest.Node, id core.PartitionID, i int) mail.Request {
			return n.ProduceRequest(id, shardtest.BatchSpec{Records: 1, Producer: int64(i)})
		},
		"groups": func(n *shardtest.Node, _ core.PartitionID, i int) mail.Request {
			group := fmt.Sprint("g", i)
			return n.GroupRequest(group, &proto.JoinGroupRequest{Group: group, MemberID: "m",
				SessionTimeoutMs: 1_800_000, RebalanceTimeoutMs: 1_800_000, Topics: []string{"t"}})
		},
		"subscriptions": func(_ *shardtest.Node, id core.PartitionID, i int) mail.Request {
			return mail.Request{Kind: mail.RequestSubscribe, Conn: mail.ConnRef{Slot: uint32(i)}, ID: uint64(i),
				Partition: id, LeaderEpoch: -1, LastEpoch: -1}
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := shardtest.New(t, 1, shardtest.LimitState(bytes, nil))
			id := n.Create("t", 1).Partitions[0].ID
			n.Groups()
			sent := 0
			send := func(principal uint32) *proto.Error {
				sent++
				n.Clock.Advance(5 * time.Millisecond)
				r := request(n, id, sent)
				r.Principal = principal
				return n.One(r).Err
			}
			for rejected := 0; rejected < 500; {
				if err := send(1); err != nil {
					shardtest.WantCode(t, err, proto.CodeOverloaded)
					rejected++
				} else if sent > 20_000 {
					t.Fatal("the first principal is not stopped")
				}
			}
			for i := range 3 {
				if err := send(2); err != nil {
					t.Fatalf("request %d of another principal: %v", i, err)
				}
			}
			for range 500 {
				send(2)
			}
			shardtest.WantCode(t, send(2), proto.CodeOverloaded)
			if s := stateOf(n); total(s) > bytes*21/20 {
				t.Errorf("the state is %+v, want about %d bytes", s, bytes)
			}
		})
	}
}

func TestAnAllowanceIsRepaidWhenItsStateEnds(t *testing.T) {
	var l ledger.Ledger
	l.Limit(ledger.NewStateMemory(&core.MemoryPlan{State: stateBytes}, 1, nil))
	full := ledger.Usage{ledger.Transactions: stateBytes}
	l.Set(&full)
	for l.ActFor(1); l.Reserve(ledger.Transactions, 500, ledger.NewState) == nil; {
		full[ledger.Transactions] += 500
	}
	for round := range 100 {
		l.Set(&full) // the second principal's transaction has ended
		if l.ActFor(1); l.Reserve(ledger.Transactions, 500, ledger.NewState) == nil {
			t.Fatalf("round %d: the first principal got more than its allowance", round)
		}
		if l.ActFor(2); l.Reserve(ledger.Transactions, 1500, ledger.NewState) != nil {
			t.Fatalf("round %d: the second principal was rejected", round)
		}
	}
}

func TestConsumersCanSubscribeToAFullBroker(t *testing.T) {
	n := shardtest.New(t, 1, shardtest.LimitState(stateBytes, nil))
	id := n.Create("t", 1).Partitions[0].ID
	subscribe := func(i int) *proto.Error {
		return n.One(mail.Request{Kind: mail.RequestSubscribe, Conn: mail.ConnRef{Slot: uint32(i)}, ID: 1,
			Partition: id, LeaderEpoch: -1, LastEpoch: -1}).Err
	}
	for i := range fillState(n, subscribe) {
		n.Machines[0].Receive(&mail.Request{Kind: mail.RequestDisconnect, Conn: mail.ConnRef{Slot: uint32(i)}})
	}
	if s := stateOf(n); s.GroupMemory > stateBytes/64 {
		t.Errorf("%d bytes are still counted after the consumers have left", s.GroupMemory)
	}
	fillState(n, func(i int) *proto.Error {
		_, err := n.CommittedOffset(id, mail.CommittedOffset{Op: mail.OffsetOwn, Group: fmt.Sprint("g", i), Owner: 1})
		return err
	})
	for i := range 10 {
		if err := subscribe(i); err != nil {
			t.Fatalf("subscription %d: %v", i, err)
		}
	}
}

func TestOnlyExistingStateGrowsWhileTheOverdraftIsUsedUp(t *testing.T) {
	var l ledger.Ledger
	pool := memory.NewPool(memory.Plan{Pool: stateBytes, StateShortage: 1000})
	l.Limit(ledger.NewStateMemory(&core.MemoryPlan{State: stateBytes}, 1, pool))
	requests := pool.Budget(memory.Requests)
	requests.Set(stateBytes)
	l.Set(&ledger.Usage{ledger.Groups: 1001})
	if l.Reserve(ledger.Groups, 1, ledger.NewState) == nil || l.CheckNode(0, ledger.Partitions, 1) == nil {
		t.Error("new state was admitted beyond the pool's overdraft")
	}
	if err := l.Reserve(ledger.Groups, 1, ledger.ExistingState); err != nil {
		t.Errorf("existing state was rejected: %v", err)
	}
	if requests.Set(0); l.Reserve(ledger.Groups, 1, ledger.NewState) != nil {
		t.Error("new state was rejected after the requests had finished")
	}
}

func TestExistingStateHasOnlyItsOwnOverdraftWhileThePoolIsExhausted(t *testing.T) {
	var l ledger.Ledger
	pool := memory.NewPool(memory.Plan{Pool: stateBytes})
	node := ledger.NewStateMemory(&core.MemoryPlan{State: stateBytes}, 1, pool)
	l.Limit(node)
	requests, used := pool.Budget(memory.Requests), 0
	requests.Set(2 * stateBytes) // memory that couldn't be rejected must not use up that overdraft
	for l.Reserve(ledger.Groups, 100, ledger.ExistingState) == nil {
		used += 100
		l.Set(&ledger.Usage{ledger.Groups: used})
	}
	if want := stateBytes / 64; used < want || used > want+100 {
		t.Errorf("existing state grew to %d bytes, want %d", used, want)
	}
	if l.Set(&ledger.Usage{ledger.Groups: stateBytes / 4}); l.Reserve(ledger.Groups, 100, ledger.Rebalance) != nil {
		t.Error("a rebalance was rejected, although a client can't retry it")
	}
	if free := node.Announced(); free != 0 {
		t.Errorf("the node tells its leaders that it has room for %d bytes", free)
	}
	if requests.Set(0); l.Reserve(ledger.Groups, 100, ledger.ExistingState) != nil || node.Announced() <= 0 {
		t.Error("there is no room after the requests have finished")
	}
}
