package diskfault

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

var queueScenes = []*scene{
	{name: "queue-dead-letters", sizes: anySize, play: playDeadLetters, prepare: func(r *run) {
		r.create("dead")
		r.fillQueue("dead.letter.topic=dead", "queue.priorities=2")
	}},
	{name: "queue-filter", sizes: single, play: playFilter, prepare: func(r *run) {
		t := r.fillQueue("queue.window.max=4")
		r.ask(r.anyNode, &proto.AlterQueueRequest{Group: t.group(), AllowDataLoss: true, Set: parseSettings([]string{"filter=key=job.*", "max.in.flight=2"})})
	}},
	{name: "queue-archive", sizes: anySize, play: playArchive, prepare: func(r *run) { r.fillQueue() }},
	{name: "delayed-messages", sizes: anySize, play: playDelays, prepare: func(r *run) {
		createOrders(r)
		r.ask(r.anyNode, &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{proto.ScheduleTopic("orders")}})
		r.topicID(proto.ScheduleTopic("orders"))
	}},
}

// fillQueue creates a topic whose jobs never run out of attempts.
func (r *run) fillQueue(settings ...string) *topic {
	t := r.create("jobs", append(settings, "queue.max.deliveries=unlimited", "queue.backoff.ms=10ms", "queue.ack.timeout.ms=2s")...)
	r.produce(t, "job.", 8, 3<<10)
	return t
}

// planJobs makes the worker reject some jobs and ack the others.
func (t *topic) planJobs(rejected ...int64) {
	for _, m := range t.messages {
		if t.jobs[m.offset] = proto.JobStateDone; slices.Contains(rejected, m.offset) {
			t.jobs[m.offset] = proto.JobStateDead
		}
	}
}

// forward records that the broker must write a message to a topic.
func (t *topic) forward(m message) {
	m.offset, m.hasID = forwarded, false
	t.messages = append(t.messages, m)
}

func (r *run) awaitForwarded(t *topic) {
	r.await(func() string {
		got, want := len(r.read(t, r.leaderOf(t.name))), len(t.retained())
		return unless(got >= want, fmt.Sprintf("%s has %d of %d messages", t.name, got, want))
	})
}

func playDeadLetters(r *run) {
	t, dead := r.startWatchingLeader("jobs"), r.topic("dead")
	t.planJobs(2, 5)
	dead.forward(t.messages[2])
	dead.forward(t.messages[5])
	r.runJobs(t)
	r.awaitForwarded(dead)
}

func playFilter(r *run) {
	t := r.startWatchingLeader("jobs")
	t.planJobs()
	r.work(t)
	r.produceCompressed(t, "job.", 8)
	// The request makes the group count its backlog.
	r.ask(r.leaderOf(t.name), &proto.DescribeQueueRequest{Group: t.group(), Items: []proto.TopicPartition{{TopicID: t.id}}},
		proto.CodeUnknownGroup)
	r.sleep(10e6)
	t.planJobs()
	r.runJobs(t)
	if state := r.findJob(&proto.FindJobRequest{Group: t.group(), TopicID: t.id, ID: t.messages[3].id()}, t.name); state != proto.JobStateDone {
		r.fail("a lookup by ID finds a job that is %v, want done", state)
	}
}

// playArchive lets retention reach dead jobs, so that they move to the archive. It then requeues one.
func playArchive(r *run) {
	t := r.startWatchingLeader("jobs")
	t.planJobs(0, 1, 2, 3)
	r.runJobs(t)
	r.alter(t, "retention.ms=1s")
	r.awaitStart(t, t.end())
	r.alter(t, "retention.ms=1d")
	t.jobs = map[int64]proto.JobState{0: proto.JobStateDead, 2: proto.JobStateDead, 3: proto.JobStateDead}
	r.await(func() string {
		response, e := r.try(r.leaderOf(t.name)(), &proto.SettleRequest{Group: t.group(), TopicID: t.id,
			Ranges: []proto.SettledRange{{BaseOffset: 1, NextOffset: 2, Outcome: proto.SettlementRequeue}}})
		return unless(e == nil, fmt.Sprint("the requeue returns ", response, e))
	})
	t.forward(t.messages[1])
	r.awaitForwarded(t)
}

// playDelays sends more delayed messages than the scheduler sorts in memory, so it writes runs and merges them.
func playDelays(r *run) {
	t, waiting := r.topic("orders"), proto.ScheduleTopic("orders")
	r.start()
	id := r.topicID(waiting)
	r.watch(r.leader(&topic{name: waiting, id: id}))
	r.ask(r.leaderOf(waiting), &proto.AlterScheduleRequest{TopicID: id, Schedule: proto.RecurringSchedule{Name: "yearly", Cron: "0 0 1 1 *",
		Message: proto.ScheduledMessage{Value: []byte("new year")}}})
	for i := range 5 {
		messages := r.newMessages(fmt.Sprint("k", i, "-"), 2, 20<<10)
		r.send(waiting, id, r.batch(messages, 1500))
		for _, m := range messages {
			t.forward(m)
		}
	}
	r.sleep(1500e6)
	r.awaitForwarded(t)
}
