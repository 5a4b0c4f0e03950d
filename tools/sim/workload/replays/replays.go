// Package replays checks that each dead letter is replayed exactly once.
package replays

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// Events are what the workload's runs must have covered.
var Events = world.NewCounterGroup("replays")

var (
	eventCommit    = Events.Add("committed rounds")
	eventAbandoned = Events.Add("abandoned rounds")
	eventSkipped   = Events.Add("rounds that found letters taken")
	eventDiscard   = Events.Add("discards")
)

const (
	replayers = 3
	// lookback is how far from the end the rounds start. It is small, so that they overlap.
	lookback = 12
)

// Run has several replays and an operator who discards work on one dead-letter partition at once. In the
// end, the destination must have exactly the letters whose state is replayed, each once.
type Run struct {
	*client.Cluster
	letters, destination *client.History
	pending              int                             // batches without a response
	running              int                             // replayers that have not finished
	confirmed            map[int64]proto.DeadLetterState // by offset
}

func New(c *client.Cluster, f *fault.Injector) *Run {
	c.Plan.Time = 5e9
	if !c.Clustered {
		f.Exclude("disk", "read") // a transaction is not atomic if the only copy of an entry is unreadable
	}
	f.Favor("kill", "kill", "power", "move")
	return &Run{Cluster: c, confirmed: map[int64]proto.DeadLetterState{}}
}

func (r *Run) Start() {
	r.letters, r.destination = r.createTopic(), r.createTopic()
	r.SendInTurn(r.letters, r.nextLetters)
	for i := range replayers {
		r.startReplayer(i)
	}
	r.Every(400e6, r.discardOne)
}

func (r *Run) Recover() {
	r.Calm = true
	r.Await(world.HealTime, func() string {
		if r.pending+r.running > 0 {
			return fmt.Sprintf("%d batches and %d replays are not done; last errors: %v, %v", r.pending, r.running,
				r.letters.LastError, r.destination.LastError)
		}
		return r.Changed()
	})
}

// Check compares the states with the destination after a kill.
func (r *Run) Check() {
	r.KillOne(world.Pick(r.World, r.Nodes...))
	var d *proto.DescribeDeadLettersResponse
	r.AskLeader(r.letters, &proto.DescribeDeadLettersRequest{TopicID: r.letters.Topic.ID}, func(m proto.Message) bool {
		d = m.(*proto.DescribeDeadLettersResponse)
		return true
	})
	r.Await(world.HealTime, r.Changed)
	copies := r.readDestination()
	if r.Failed != nil {
		return
	}
	states, counts := map[int64]proto.DeadLetterState{}, map[proto.DeadLetterState]uint64{}
	for _, marked := range d.Ranges {
		for offset := marked.BaseOffset; offset < marked.NextOffset; offset++ {
			states[offset] = marked.State
			counts[marked.State]++
		}
	}
	if d.Waiting != 0 || d.Replayed != counts[proto.DeadLetterStateReplayed] ||
		d.Discarded != counts[proto.DeadLetterStateDiscarded] || int64(len(states)) != r.letters.End {
		r.Fail("after a full replay of %d dead letters, their states are %+v", r.letters.End, *d)
	}
	for offset := range r.letters.End {
		state, want := states[offset], 0
		if state == proto.DeadLetterStateReplayed {
			want = 1
		}
		if was, known := r.confirmed[offset]; copies[offset] != want || known && was != state {
			r.Fail("dead letter %d is %v, was confirmed as %v, and was sent %d times", offset, state, was, copies[offset])
		}
	}
}

func (r *Run) createTopic() *client.History {
	t := r.NewReplicatedTopic()
	t.Resize(1)
	t.Partitions[0].Inspect = func(proto.Batch) {} // a read fault adds a consumer, which knows no letters
	r.CreateAll(t)
	return t.Partitions[0]
}

// batch returns a batch with a record for each value.
func (r *Run) batch(values []int64) proto.Batch {
	r.Builder.Reset(proto.CodecNone)
	for _, value := range values {
		r.AppendRecord(&proto.Record{Timestamp: r.Clock.Now() / 1e6, Value: binary.BigEndian.AppendUint64(nil, uint64(value))})
	}
	return r.BuildBatch()
}

func (r *Run) nextLetters() *client.Outgoing {
	if r.Calm {
		return nil
	}
	batch := r.batch(make([]int64, 1+r.Random.IntN(4)))
	r.pending++
	return &client.Outgoing{Batch: batch, Acked: func(response *proto.ProduceResponse) {
		r.pending--
		r.letters.End = max(r.letters.End, response.BaseOffset+int64(batch.Count()))
	}}
}

// mark returns a request for up to size of the newest letters. There must be one.
func (r *Run) mark(size int64, state proto.DeadLetterState) *proto.MarkDeadLettersRequest {
	base := r.Between(max(0, r.letters.End-lookback), r.letters.End)
	base = min(base, r.letters.End-1)
	return &proto.MarkDeadLettersRequest{TopicID: r.letters.Topic.ID,
		Ranges: []proto.DeadLetterRange{{BaseOffset: base, NextOffset: min(base+size, r.letters.End), State: state}}}
}

func (r *Run) discardOne() bool {
	if p := r.Admin.LeaderOf(r.letters); p != nil && r.letters.End > 0 && !r.Calm {
		p.Request(r.mark(1, proto.DeadLetterStateDiscarded), func(m proto.Message, _ *proto.Error) {
			if response, ok := m.(*proto.MarkDeadLettersResponse); ok && len(response.Marked) > 0 {
				r.Count(eventDiscard)
				r.confirm(response.Marked[0].BaseOffset, proto.DeadLetterStateDiscarded)
			}
		})
	}
	return !r.Calm
}

// confirm notes that the broker has told a client that it changed a waiting letter's state.
func (r *Run) confirm(offset int64, state proto.DeadLetterState) {
	if was, known := r.confirmed[offset]; known {
		r.Fail("duplicate: dead letter %d is %v after it was %v", offset, state, was)
	}
	r.confirmed[offset] = state
}

// readDestination counts the copies of each letter.
func (r *Run) readDestination() map[int64]int {
	copies, consumer := map[int64]int{}, r.NewConsumer(r.destination)
	consumer.Take = func(b proto.Batch) {
		r.destination.EachRecord(b, func(record *proto.Record) { copies[int64(binary.BigEndian.Uint64(record.Value))]++ })
	}
	r.ReadAll([]*client.Consumer{consumer})
	return copies
}
