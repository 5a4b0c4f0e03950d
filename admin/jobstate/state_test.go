package jobstate

import (
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestMain(m *testing.M) { shardtest.Main(m) }

// queue is the group g in a simulated broker's only partition, which has 1,000 jobs.
type queue struct {
	*shardtest.Node
	Partition
	id     core.PartitionID
	worker *shardtest.Worker
}

func newQueue(t *testing.T, settings ...string) *queue {
	q := &queue{Node: shardtest.New(t, 1)}
	q.id = q.Create("jobs", 1, settings...).Partitions[0].ID
	shardtest.ProduceN(q.Node, q.id, 10, 100, 10)
	q.worker = q.Worker(q.id, 1)
	q.worker.Lease(0)
	q.Call = func(_ context.Context, request func(pulsemq.TopicID) proto.Message, response proto.Message) error {
		a := q.One(mail.Request{Kind: mail.RequestCopyJobs, Partition: q.id, LeaderEpoch: -1, Body: request(pulsemq.TopicID{})})
		if a.Err != nil {
			return a.Err
		}
		return response.Decode(a.Body.(proto.Message).AppendTo(nil))
	}
	return q
}

func newStandby(t *testing.T, settings ...string) *queue {
	q := newQueue(t, settings...)
	q.Admin(&proto.AlterTopicRequest{Name: "jobs", Set: []proto.TopicConfig{{Key: "mirror", Value: "true"}}})
	q.worker.Disconnect()
	return q
}

func (q *queue) state() *State {
	s, err := q.Export(q.T.Context(), "g")
	if err != nil {
		q.T.Fatal(err)
	}
	return s
}

func TestAStandbyFollowsRandomOutcomesThroughCrashes(t *testing.T) {
	source, standby := newQueue(t, "queue.backoff.ms", "1h"), newStandby(t)
	random := rand.New(rand.NewPCG(1, 2))
	outcomes := []proto.Settlement{proto.SettlementAck, proto.SettlementNack, proto.SettlementReject}
	var leased []int64
	for round := range int64(20) {
		source.worker.Credit(50)
		for i := range int64(50) {
			leased = append(leased, 50*round+i)
		}
		random.Shuffle(len(leased), reflect.Swapper(leased))
		for _, offset := range leased[:45] {
			source.worker.MustSettle(shardtest.Outcome(outcomes[random.IntN(3)], 1, offset, offset+1))
		}
		leased = leased[45:]
		want, err := Decode(source.state().Encode())
		if err == nil {
			err = standby.Import(t.Context(), "g", standby.state(), want)
		}
		if round%5 == 0 {
			standby.Crash(uint64(round), mem.CrashOptions{})
		}
		if got := standby.state(); err != nil || !got.Has(want) || !want.Has(got) {
			t.Fatalf("round %d: got %+v and %v, want %+v", round, got, err, want)
		}
	}
}

func TestAStandbyExpiresNoJobs(t *testing.T) {
	q := newStandby(t, "message.ttl.ms", "1m", "queue.expired", "dead-letter")
	for range 3 {
		q.worker.Wait(time.Minute)
	}
	if s := q.state(); s.Committed() != 0 {
		t.Errorf("got %+v, want all jobs to wait", s)
	}
}

func TestInvalidImportsChangeNothing(t *testing.T) {
	standby, ordinary := newStandby(t), newQueue(t)
	type request = proto.ImportJobsRequest
	for name, c := range map[string]struct {
		*queue
		change func(*request)
		want   error
	}{
		"promoted":       {ordinary, func(*request) {}, pulsemq.ErrInvalidRequest},
		"reset":          {standby, func(r *request) { r.OwnerEpoch++ }, pulsemq.ErrStaleEpoch},
		"unknown group":  {standby, func(r *request) { r.Group = "h" }, pulsemq.ErrUnknownGroup},
		"no levels":      {standby, func(r *request) { r.Layout.Levels = nil }, pulsemq.ErrInvalidRequest},
		"unknown level":  {standby, func(r *request) { r.Ranges[0].Level = 9 }, pulsemq.ErrInvalidRequest},
		"unknown reason": {standby, func(r *request) { r.Ranges[0].Reason = 99 }, pulsemq.ErrInvalidRequest},
		"negative":       {standby, func(r *request) { r.Ranges[0].BaseOffset = -1 }, pulsemq.ErrInvalidRequest},
		"after the end":  {standby, func(r *request) { r.Ranges[0].NextOffset = 1001 }, pulsemq.ErrOffsetOutOfRange},
	} {
		s := c.state()
		r := &request{Group: "g", OwnerEpoch: s.Epoch, Layout: s.Layout,
			Ranges: []proto.JobRange{{NextOffset: 5, State: proto.JobRangeStateFinished}}}
		c.change(r)
		err := c.Call(t.Context(), func(pulsemq.TopicID) proto.Message { return r }, new(proto.ImportJobsResponse))
		if !errors.Is(err, c.want) || c.state().Start() != 0 {
			t.Errorf("%s: got %v and %+v, want %v", name, err, c.state(), c.want)
		}
	}
}

func TestACorruptStateIsRejected(t *testing.T) {
	encoded := newQueue(t).state().Encode()
	for i := range encoded {
		_, truncated := Decode(encoded[:i])
		encoded[i] ^= 1
		_, flipped := Decode(encoded)
		if encoded[i] ^= 1; truncated == nil || flipped == nil {
			t.Errorf("at byte %d, a truncation returns %v and a flipped bit %v", i, truncated, flipped)
		}
	}
}

func TestFinishRemovesOneJobFromEveryLevel(t *testing.T) {
	state := func(ranges [][2]int64) *State {
		s := &State{Levels: []Level{{Next: 10}, {Next: 10}, {Next: 10}}} // the first level lists no jobs
		for _, r := range ranges {
			job := proto.JobRange{BaseOffset: r[0], NextOffset: r[1], State: proto.JobRangeStateDead, Attempts: 3}
			s.Levels[1].Jobs = append(s.Levels[1].Jobs, job)
			job.State = proto.JobRangeStateWaiting
			s.Levels[2].Jobs = append(s.Levels[2].Jobs, job)
		}
		return s
	}
	before := [][2]int64{{2, 5}, {7, 8}}
	for offset, after := range map[int64][][2]int64{
		1:  before,
		2:  {{3, 5}, {7, 8}},
		3:  {{2, 3}, {4, 5}, {7, 8}},
		4:  {{2, 4}, {7, 8}},
		5:  before,
		7:  {{2, 5}},
		10: before,
	} {
		got, want := state(before), state(after)
		if got.Finish(offset); !reflect.DeepEqual(got, want) {
			t.Errorf("after Finish(%d), got %+v, want %+v", offset, got.Levels, want.Levels)
		}
	}
}
