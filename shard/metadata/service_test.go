package metadata_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/metadata"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestTopicOverSeveralShards(t *testing.T) {
	n := shardtest.New(t, 3)
	if n.View.Brokers()[0].ID != 1 {
		t.Errorf("brokers %v", n.View.Brokers())
	}
	topic := n.Create("t", 1000) // more messages than fit the rings at once
	count := 0
	for _, m := range n.Machines {
		count += len(m.Snapshot().Partitions)
	}
	if count != 1000 {
		t.Fatalf("%d partitions opened", count)
	}
	for _, p := range topic.Partitions[:20] {
		shardtest.ProduceN(n, p.ID, 1, 1, 1)
	}
	a := n.Admin(&proto.AlterTopicRequest{Name: "t", Partitions: 1010,
		Set: []proto.TopicConfig{{Key: "durability", Value: "none"}}})
	if a.Err != nil || a.Body.(*proto.AlterTopicResponse).Partitions != 1010 {
		t.Fatalf("alter: %+v", a)
	}
	topic = n.View.TopicByName("t")
	for _, number := range []int{0, 999, 1005} {
		id := topic.Partitions[number].ID
		if a := n.One(n.ProduceRequest(id,
			shardtest.BatchSpec{Records: 1, Producer: -1})); a.Err != nil ||
			a.Durability != core.DurabilityNone {
			t.Errorf("partition %d after the change: %+v", number, a)
		}
	}
	if a := n.Admin(&proto.DeleteTopicRequest{TopicID: topic.ID}); a.Err != nil {
		t.Fatal(a.Err)
	}
	for i, m := range n.Machines {
		if len(m.Snapshot().Partitions) != 0 {
			t.Errorf("shard %d has %d partitions left", i, len(m.Snapshot().Partitions))
		}
	}
}

// No view may show a topic before its shards have its partitions. Until the command is durable, a
// power loss could undo it, so the shards, the view and the client must not learn of it.
func TestCreateIsDurableBeforeItIsVisible(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Held = true
	r := mail.Request{Kind: mail.RequestAdmin,
		Body: &proto.CreateTopicRequest{Name: "t", Partitions: 8}}
	n.Send(&r)
	for range 50 {
		n.Turn()
	}
	if r := n.Service().Replica(); r.LogEndOffset() == r.CommittedOffset(core.DurabilitySync) {
		t.Fatal("nothing waits for the disk")
	}
	for i, m := range n.Machines {
		if len(m.Snapshot().Partitions) != 0 {
			t.Errorf("shard %d has partitions of it", i)
		}
	}
	if n.View.TopicByName("t") != nil || len(n.Responses()) != 0 {
		t.Fatal("seen before it is durable")
	}
	n.Held = false
	n.RunUntilIdle()
	if n.View.TopicByName("t") == nil || len(n.Responses()) != 1 {
		t.Fatal("not created")
	}
}

func TestCreateIsVisibleOnceEveryShardHasIt(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Outs[0].MessagesFull, n.Outs[1].MessagesFull = true, true
	r := mail.Request{Kind: mail.RequestAdmin,
		Body: &proto.CreateTopicRequest{Name: "t", Partitions: 8}}
	n.Send(&r)
	for range 50 {
		n.Turn()
	}
	if n.View.TopicByName("t") != nil || len(n.Responses()) != 0 {
		t.Fatal("seen before every shard has it")
	}
	if !n.Metadata().Busy() {
		t.Error("the loop may park with messages that nobody got")
	}
	n.Outs[0].MessagesFull, n.Outs[1].MessagesFull = false, false
	n.RunUntilIdle()
	if n.View.TopicByName("t") == nil || len(n.Responses()) != 1 {
		t.Fatal("not created")
	}
}

func TestInvalidAdminRequestsAreRejected(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("taken", 1)
	epoch, end := n.View.Epoch(), n.Service().Replica().LogEndOffset()
	for _, c := range []struct {
		body any
		code proto.Code
	}{
		{&proto.CreateTopicRequest{Name: "a/b"}, proto.CodeInvalidName},
		{&proto.CreateTopicRequest{Name: "taken"}, proto.CodeTopicExists},
		{&proto.CreateTopicRequest{Name: "t", Replicas: 3}, proto.CodeInvalidReplicationFactor},
		{&proto.CreateTopicRequest{Name: "t", Configs: []proto.TopicConfig{{Key: "x", Value: "y"}}},
			proto.CodeInvalidConfig},
		{&proto.AlterTopicRequest{Name: "no"}, proto.CodeUnknownTopic},
		{&proto.DeleteTopicRequest{Name: "no"}, proto.CodeUnknownTopic},
	} {
		if a := n.Admin(c.body); a.Err == nil || a.Err.Code != c.code {
			t.Errorf("%T: %+v", c.body, a.Err)
		}
	}
	a := n.Admin(&proto.CreateTopicRequest{Name: "maybe", ValidateOnly: true, Partitions: 4})
	if body := a.Body.(*proto.CreateTopicResponse); body.Partitions != 4 ||
		body.TopicID != [16]byte{} {
		t.Errorf("validate only: %+v", body)
	}
	if n.View.Epoch() != epoch || n.Service().Replica().LogEndOffset() != end {
		t.Error("something was written")
	}
}

// Two requests create the same topic in one turn. Both commands are written to the log, but only
// the first succeeds.
// A client that finds that a topic exists uses it next.
func TestSecondCreateWaitsUntilTheTopicIsVisible(t *testing.T) {
	for name, body := range map[string]any{
		"created":        &proto.CreateTopicRequest{Name: "created", Partitions: 8},
		"automatic":      &proto.MetadataRequest{Names: []string{"automatic"}},
		core.GroupsTopic: &mail.CreateGroupsTopic{},
	} {
		t.Run(name, func(t *testing.T) {
			n := shardtest.New(t, 2)
			n.Outs[0].MessagesFull, n.Outs[1].MessagesFull = true, true
			for range 2 {
				n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: body})
				for range 50 {
					n.Turn()
				}
			}
			if n.Service().State().View().TopicByName(name) == nil || n.View.TopicByName(name) != nil {
				t.Fatal("want a topic that is decided but not visible")
			}
			if got := n.Responses(); len(got) != 0 {
				t.Fatalf("got responses before the topic is visible: %+v", got)
			}
			n.Outs[0].MessagesFull, n.Outs[1].MessagesFull = false, false
			n.RunUntilIdle()
			if got := n.Responses(); len(got) != 2 || n.View.TopicByName(name) == nil {
				t.Fatalf("want two responses and a visible topic, got %+v", got)
			}
		})
	}
}

func TestConcurrentCreatesOfOneName(t *testing.T) {
	n := shardtest.New(t, 1)
	a := mail.Request{Kind: mail.RequestAdmin, Body: &proto.CreateTopicRequest{Name: "t"}}
	b := a
	n.Send(&a)
	n.Send(&b)
	n.RunUntilIdle()
	got := n.Responses()
	slices.SortFunc(got, func(a, b mail.Response) int { return cmp.Compare(a.ID, b.ID) })
	if len(got) != 2 || got[0].Err != nil || got[1].Err == nil ||
		got[1].Err.Code != proto.CodeTopicExists {
		t.Fatalf("answers %+v", got)
	}
	// The rejected command has advanced the epoch too. A reactor with an older view counts as stale.
	if view, state := n.View.Epoch(), n.Service().State().Epoch(); view != state {
		t.Errorf("the published view has epoch %d, want %d", view, state)
	}
}

func TestChangesInFlightAreBounded(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Held = true
	rejected := 0
	for i := range metadata.ChangesMax + 5 {
		r := mail.Request{Kind: mail.RequestAdmin,
			Body: &proto.CreateTopicRequest{Name: fmt.Sprint("t", i)}}
		n.Send(&r)
	}
	for _, a := range n.Responses() {
		if a.Err == nil || a.Err.Code != proto.CodeOverloaded {
			t.Fatalf("answer %+v", a)
		}
		rejected++
	}
	if rejected != 5 {
		t.Errorf("%d refused", rejected)
	}
	for range 20 {
		n.Turn()
	}
	if got := n.Responses(); len(got) != 0 || n.View.Topics() != 0 {
		t.Errorf("%d answers and %d topics before anything is durable", len(got), n.View.Topics())
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != metadata.ChangesMax || n.View.Topics() != metadata.ChangesMax {
		t.Errorf("%d answers, %d topics", len(got), n.View.Topics())
	}
}

func TestAutoCreate(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("there", 1)
	a := n.Admin(&proto.MetadataRequest{Names: []string{"there", "new", "a/b", "newer"}})
	if a.Kind != mail.ResponseAdmin || a.Body != nil || n.View.TopicByName("new") == nil ||
		n.View.TopicByName("newer") == nil || n.View.Topics() != 3 {
		t.Errorf("answer %+v, %d topics", a, n.View.Topics())
	}
}

func TestProducerIDsAreUniqueAcrossBlocks(t *testing.T) {
	n := shardtest.New(t, 1)
	seen := map[int64]bool{}
	for range 2*core.ProducerIDBlock + 500 {
		r := mail.Request{Kind: mail.RequestAdmin, Body: &proto.InitProducerRequest{}}
		n.Send(&r)
	}
	n.RunUntilIdle()
	for _, a := range n.Responses() {
		body, ok := a.Body.(*proto.InitProducerResponse)
		if !ok || seen[body.ProducerID] || body.ProducerID < 0 || body.ProducerEpoch != 0 {
			t.Fatalf("answer %+v", a)
		}
		seen[body.ProducerID] = true
	}
	if len(seen) != 2*core.ProducerIDBlock+500 {
		t.Errorf("%d ids", len(seen))
	}
}

func TestChangeTimesOut(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Held = true
	r := mail.Request{Kind: mail.RequestAdmin,
		Body: &proto.CreateTopicRequest{Name: "t", TimeoutMs: 100}}
	n.Send(&r)
	n.RunUntilIdle()
	n.Clock.Advance(110 * time.Millisecond)
	n.Machines[0].Tick()
	if got := n.Responses(); len(got) != 1 || got[0].Err.Code != proto.CodeTimedOut {
		t.Fatalf("answers %+v", got)
	}
	n.Held = false
	n.RunUntilIdle()
	if got := n.Responses(); len(got) != 0 || n.View.TopicByName("t") == nil {
		t.Errorf("answers %+v; the change must still happen", got)
	}
}

// Every request that waits for a disk gets exactly one response, within its timeout.
func TestRequestsWaitingForMetadataTimeOut(t *testing.T) {
	bodies := []any{&proto.MetadataRequest{Names: []string{"new", "newer"}}}
	if !shardtest.Clustered() { // a cluster node reserves producer IDs in advance
		bodies = append(bodies, &proto.InitProducerRequest{})
	}
	for _, body := range bodies {
		n := shardtest.New(t, 1)
		n.Held = true
		n.Send(&mail.Request{Kind: mail.RequestAdmin, Body: body,
			Wait: int64(100 * time.Millisecond)})
		n.Clock.Advance(90 * time.Millisecond)
		n.Machines[0].Tick()
		if got := n.Responses(); len(got) != 0 {
			t.Fatalf("%T: too early: %+v", body, got)
		}
		n.Clock.Advance(20 * time.Millisecond)
		n.Machines[0].Tick()
		if got := n.Responses(); len(got) != 1 || got[0].Err == nil ||
			got[0].Err.Code != proto.CodeTimedOut {
			t.Fatalf("%T: answers %+v", body, got)
		}
		n.Held = false
		n.RunUntilIdle()
		if got := n.Responses(); len(got) != 0 || n.Timers() != 0 {
			t.Errorf("%T: answers %+v, %d timers", body, got, n.Timers())
		}
	}
}

// The snapshot reflects the log's end, so it includes commands that are not applied yet.
func TestSnapshotIncludesUnappliedCommands(t *testing.T) {
	shardtest.SingleBrokerOnly(t, "a cluster node's snapshot holds Raft entries")
	n := shardtest.New(t, 1)
	n.Create("applied", 2)
	n.Held = true
	r := mail.Request{Kind: mail.RequestAdmin, Body: &proto.CreateTopicRequest{Name: "queued"}}
	n.Send(&r)
	a := n.Service()
	restored := cluster.NewMetadata(n.Machines[0].Options.Metadata)
	if err := restored.Restore(a.Snapshot(nil)); err != nil {
		t.Fatal(err)
	}
	if v := restored.View(); v.TopicByName("applied") == nil || v.TopicByName("queued") == nil ||
		v.Epoch() != uint64(a.Replica().LogEndOffset()) {
		t.Errorf("%d topics at epoch %d", v.Topics(), v.Epoch())
	}
	if a.State().View().TopicByName("queued") != nil {
		t.Error("the snapshot changed the state")
	}
}

// An unknown command from a newer build fails startup and is named in the error. Skipping it would
// make this node diverge from the others.
func TestCommandFromANewerBuildStopsStartup(t *testing.T) {
	n := shardtest.New(t, 1)
	a := n.Service()
	var b proto.BatchBuilder
	if err := b.Append(&proto.Record{Timestamp: 1, Value: []byte{99, 1, 2, 3}}); err != nil {
		t.Fatal(err)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if err := a.ReplayBatch(batch); !errors.Is(err, cluster.ErrCommandUnknown) {
		t.Errorf("error %v", err)
	}
}

type exhaustedSlabs struct{}

func (exhaustedSlabs) Get(int) *core.Slab { return nil }

// Metadata must be writable while the shard has no free payload memory. The cache of recent log
// data may hold all of that memory for a minute, and a failover has to write metadata.
func TestMetadataIsWrittenWithoutAFreeSlab(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Machines[0].Ports.Slabs = exhaustedSlabs{}
	if a := n.Admin(&proto.CreateTopicRequest{Name: "t", Partitions: 1}); a.Err != nil {
		t.Fatal(a.Err)
	}
}
