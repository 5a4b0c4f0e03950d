package outage

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const (
	backlogBatches  = 16
	delayedMessages = 40
	// directBytes makes a batch bypass the journal.
	directBytes = 70 << 10
	// jobTime makes jobs outlast the broker's retry of a failed write.
	jobTime = 1500e6
)

// workload has three queues with producers, workers and consumers: a plain one, one whose jobs are
// scanned for priorities, and a tiered one. It also has delayed messages and short-lived topics.
type workload struct {
	*client.Cluster
	queues, deadLetters []*client.Topic

	delays    *client.Cluster
	delayed   *client.Topic
	delivered [delayedMessages]bool

	churn  *client.Cluster
	cycles int // of short-lived topics
}

// newWorkload creates the topics and their backlogs.
func newWorkload(c *client.Cluster) *workload {
	w := &workload{Cluster: c.AddWorkload("jobs"), delays: c.AddWorkload("delayed"), churn: c.AddWorkload("churn")}
	w.OwnTiering, w.delays.OwnTiering, w.churn.OwnTiering = true, true, true
	w.addQueue(func(t *client.Topic) {
		t.Set("remote.storage.enable", true)
		t.Set("local.retention.bytes", 0)
	})
	w.addQueue(func(*client.Topic) {})
	w.addQueue(func(t *client.Topic) { t.Set("queue.priorities", 2) })
	w.queues[0].Tiered = true
	w.awaitOffload(0)
	w.schedule()
	return w
}

func (w *workload) addQueue(configure func(*client.Topic)) {
	t, deadLetters := w.NewQueueTopic(5000)
	t.Resize(1)
	deadLetters.Resize(1)
	configure(t)
	w.CreateAll(deadLetters, t)
	sendBacklog(w.Cluster, t)
	w.queues, w.deadLetters = append(w.queues, t), append(w.deadLetters, deadLetters)
}

func sendBacklog(c *client.Cluster, t *client.Topic) {
	for range backlogBatches {
		send(t.Partitions[0], c.NewSizedBatch(t.Partitions[0], 4, 2*directBytes/4).Data, func() {})
		c.Await(world.HealTime, c.Changed)
	}
}

func send(h *client.History, batch proto.Batch, then func()) {
	h.Cluster.AskLeader(h, &proto.ProduceRequest{TopicID: h.Topic.ID, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: batch},
		func(proto.Message) bool {
			then()
			return true
		})
}

// awaitOffload waits until the tiered queue's leader has an offset only in the bucket.
func (w *workload) awaitOffload(offset int64) {
	w.Await(120e9, func() string {
		for _, n := range w.Nodes {
			if n.State != world.NodeUp {
				continue
			}
			log := n.Step.Parts(n.CurrentView().TopicByName(w.queues[0].Name).Partitions[0].ID).Log
			if log != nil && int64(log.LocalStart()) > offset {
				return ""
			}
		}
		return fmt.Sprintf("offset %d is not offloaded", offset)
	})
}

// schedule sends messages that are due in the first seconds after the restart.
func (w *workload) schedule() {
	c := w.delays
	w.delayed = c.NewReplicatedTopic()
	w.delayed.Resize(1)
	waiting := c.CreateScheduled(w.delayed)
	for i := range delayedMessages {
		c.Builder.Reset(proto.CodecNone)
		c.Builder.UseAttributes()
		attributes := proto.Attributes{Delay: int64(3000 + 200*i)}
		c.AppendRecord(&proto.Record{Key: []byte{byte(i)}, Value: make([]byte, directBytes),
			Headers: attributes.AppendHeaders(nil, nil)})
		send(waiting, c.BuildBatch(), func() {})
		c.Await(world.HealTime, c.Changed)
	}
}

// start starts the clients.
func (w *workload) start() {
	w.Paces, w.WriteAfter = []int64{4e9}, math.MaxInt64
	for i, t := range w.queues {
		w.NewProducer(t.Partitions[0]).ValueBytes = []int{2 << 10, directBytes, 2 << 10}[i]
		w.NewQueueGroup(t, w.deadLetters[i])
		w.Queues[i].Handle = w.handle
		w.Consumers = append(w.Consumers, subscribe(t))
	}
	subscribe(w.delayed).Take = func(b proto.Batch) {
		w.delayed.Partitions[0].EachRecord(b, func(r *proto.Record) {
			if w.delivered[r.Key[0]] {
				w.Fail("delayed message %d is delivered twice", r.Key[0])
			}
			w.delivered[r.Key[0]] = true
		})
	}
	w.cycleTopic()
}

func subscribe(t *client.Topic) *client.Consumer {
	r := t.Owner.NewConsumer(t.Partitions[0])
	r.Every(400e6, func() bool {
		r.Subscribe()
		return true
	})
	return r
}

// poisoned reports whether workers reject a job. They ack all others.
func poisoned(offset int64) bool { return offset%16 == 5 }

func (w *workload) handle(worker *client.Worker, r proto.LeasedRange) {
	w.After(jobTime, func() {
		for offset := r.BaseOffset; offset < r.NextOffset; offset++ {
			outcome := proto.SettlementAck
			if poisoned(offset) {
				outcome = proto.SettlementReject
			}
			worker.Work = append(worker.Work,
				proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1, Attempt: r.Attempt, Outcome: outcome})
		}
	})
}

// cycleTopic creates a topic, writes to it and deletes it, again and again.
func (w *workload) cycleTopic() {
	c := w.churn
	t := c.NewReplicatedTopic()
	t.Resize(1)
	c.Create(t, func() {
		c.Builder.Reset(proto.CodecNone)
		c.AppendRecord(&proto.Record{Timestamp: c.Clock.Now() / 1e6, Value: make([]byte, directBytes)})
		send(t.Partitions[0], c.BuildBatch(), func() {
			c.DeleteTopic(t, func() {
				w.cycles++
				c.After(15e9, w.cycleTopic)
			})
		})
	})
}

// expectProgress returns a function that describes a client that is stuck, or returns "". A client is
// stuck until it has finished all earlier work, and some that began after this call.
func (w *workload) expectProgress() (stuck func() string) {
	since, cycles, ends := w.Clock.Elapsed, w.cycles, []int64{}
	for _, g := range w.Queues {
		ends = append(ends, g.End)
	}
	return func() string {
		for i, g := range w.Queues {
			switch {
			case g.AckedFrom <= since:
				return fmt.Sprintf("%v accepts no messages; last error: %v", g.History, g.LastError)
			case g.Low <= ends[i]:
				return cmp.Or(g.Missing(), "a queue has finished no job")
			case w.Consumers[i].Next <= ends[i]:
				return w.Consumers[i].Behind(1)
			}
		}
		if i := slices.Index(w.delivered[:], false); i >= 0 {
			return fmt.Sprintf("delayed message %d is missing", i)
		}
		if w.cycles == cycles {
			return "a topic cannot be created, written or deleted"
		}
		return ""
	}
}

// finish lets the clients finish, and checks that nothing is lost and that only poisoned jobs have failed.
func (w *workload) finish() {
	w.awaitOffload(w.Queues[0].End) // the audit then finds any gap in the bucket
	w.Calm = true
	w.Await(world.HealTime, func() string { return cmp.Or(w.Written(), w.Consumed()) })
	w.AuditLogs()
	for _, g := range w.Queues {
		w.ReadAll([]*client.Consumer{g.DeadLetterConsumer()})
		g.AuditJobs()
		for offset := range g.End {
			if job := g.Job(offset); (job.DeadLetters > 0) != poisoned(offset) || len(job.Attempts) == 0 {
				g.Fail("job %d has the wrong outcome (poisoned: %t): %+v", offset, poisoned(offset), *job)
			}
		}
	}
}
