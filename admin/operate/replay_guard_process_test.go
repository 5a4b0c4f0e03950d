package operate

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// guardedQueue is the queue "jobs" on a real broker. It has one partition and the dead-letter topic "jobs.dead".
type guardedQueue struct {
	t      *testing.T
	ctx    context.Context
	node   *processtest.Node
	client *pulsemq.Client
}

func newGuardedQueue(t *testing.T) *guardedQueue {
	t.Parallel()
	n := processtest.Start(t, "broker.shards=2", "storage.retention-interval=100ms")
	q := &guardedQueue{t, processtest.Context(t), n, n.Connect()}
	_, err := q.client.Admin().CreateQueue(q.ctx, pulsemq.QueueSpec{Name: "jobs", Partitions: 1})
	processtest.Must(t, err)
	q.set("retention.unfinished", "delete") // otherwise, a full queue rejects a replay like any other producer
	return q
}

func (q *guardedQueue) set(key, value string) {
	_, err := q.client.Admin().AlterTopic(q.ctx, "jobs", pulsemq.TopicChange{Set: map[string]string{key: value}, AllowDataLoss: true})
	processtest.Must(q.t, err)
}

// send stores messages of the form KEY=VALUE. A key alone is a tombstone.
func (q *guardedQueue) send(topic string, messages ...string) {
	producer, err := q.client.NewProducer()
	processtest.Must(q.t, err)
	for _, m := range messages {
		key, value, _ := strings.Cut(m, "=")
		_, err := producer.Send(q.ctx, &pulsemq.Message{Topic: topic, Key: []byte(key), Value: append([]byte(nil), value...)})
		processtest.Must(q.t, err)
	}
	processtest.Must(q.t, producer.Close(q.ctx))
}

// sendLarge stores jobs of which two fit in three quarters of a MiB.
func (q *guardedQueue) sendLarge(jobs int) {
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 300_000)
	for range jobs {
		_, _ = random.Read(value)
		q.send("jobs", "k="+string(value))
	}
}

func (q *guardedQueue) worker(group string) *pulsemq.QueueConsumer {
	worker, err := q.client.NewQueueConsumer(group, pulsemq.QueueTopics("jobs"), pulsemq.QueueOnDemand())
	processtest.Must(q.t, err)
	return worker
}

// work rejects a group's next jobs, and then acks some. It returns the keys of the acked ones.
func (q *guardedQueue) work(group string, rejects, acks int) (keys string) {
	worker := q.worker(group)
	for i := range rejects + acks {
		job, err := worker.Poll(q.ctx)
		if processtest.Must(q.t, err); i < rejects {
			processtest.Must(q.t, job.Reject("no").Wait(q.ctx))
		} else {
			keys += string(job.Key)
			processtest.Must(q.t, job.Ack().Wait(q.ctx))
		}
	}
	processtest.Must(q.t, worker.Close(q.ctx))
	processtest.Eventually(q.t, func() bool {
		partitions, err := q.client.Admin().DescribeQueue(q.ctx, group)
		processtest.Must(q.t, err)
		return partitions[0].Dying == 0
	})
	return keys
}

// empty lets retention delete all messages, which moves dead jobs to the archive.
func (q *guardedQueue) empty() {
	q.set("retention.ms", "1s")
	processtest.Eventually(q.t, func() bool {
		p, err := partitionsOf(q.ctx, q.client.Admin(), "jobs", 0)
		processtest.Must(q.t, err)
		return p[0].LogStartOffset == p[0].HighWatermark
	})
	q.set("retention.ms", "1d")
}

func (q *guardedQueue) replay(flags, want string) {
	q.t.Helper()
	q.node.Ctl.Expect("dlq replay jobs.dead "+flags, want)
}

func TestAReplayStopsBeforeRetentionWouldDeleteJobs(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(5)
	q.send("jobs", strings.Fields(strings.Repeat("small=1 ", 20))...) // these lower the average size
	q.work("jobs", 5, 20)
	q.set("retention.bytes", "1MiB")
	q.replay("", `0 (?s).*Would replay 2 .*Skipped 3 .*Warning: .*retention.bytes`)
	q.replay("--execute", `1 (?s).*retention.bytes.*group "jobs".*2 messages replayed so far`)
	q.replay("--execute", `1 (?s).*retention.bytes.*0 messages replayed so far`)
	q.replay("--execute --to jobs", `1 (?s).*retention.bytes.*0 messages replayed so far`)
	q.work("jobs", 0, 2)
	q.replay("--execute", `1 (?s).*2 messages replayed so far`)

	q.node.Ctl.Expect("topic create review --partitions 1 --config retention.bytes=1MiB --config retention.unfinished=delete", "0")
	q.replay("--execute --again --to review", `0 (?s).*Replayed 5 `) // that topic has no jobs
}

func TestAReplayWaitsForWorkersThatMakeProgress(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(5)
	q.work("jobs", 5, 0)
	q.set("retention.bytes", "1MiB")
	q.send("jobs", "first=1")
	worker := q.worker("jobs")
	job, err := worker.Poll(q.ctx)
	processtest.Must(t, err)
	q.replay("", `0 (?s).*Would replay 5 `)
	cmd := q.node.Ctl.Command("dlq", "replay", "jobs.dead", "--execute", "--timeout", processtest.Patience.String())
	processtest.Must(t, cmd.Start())
	processtest.Eventually(t, func() bool { return countDeadLetters(t, q.client, pulsemq.DeadLetterReplayed) >= 2 })
	for i := range 5 {
		if sent := countDeadLetters(t, q.client, pulsemq.DeadLetterReplayed); sent > max(2, i+1) {
			t.Errorf("%d jobs were replayed before ack %d, want at most 2 unfinished ones", sent, i)
		}
		processtest.Must(t, job.Ack().Wait(q.ctx))
		job, err = worker.Poll(q.ctx)
		processtest.Must(t, err)
	}
	processtest.Must(t, job.Ack().Wait(q.ctx))
	processtest.Must(t, cmd.Wait())
	processtest.Must(t, worker.Close(q.ctx))
}

func TestAReplayFitsItsTransactionsInAQueueThatRejectsProducers(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(6)
	q.work("jobs", 6, 0)
	q.set("retention.unfinished", "reject-producers")
	q.set("retention.bytes", "1MiB")
	cmd := q.node.Ctl.Command("dlq", "replay", "jobs.dead", "--execute", "--timeout", processtest.Patience.String())
	processtest.Must(t, cmd.Start())
	q.work("jobs", 0, 6)
	processtest.Must(t, cmd.Wait())
}

func TestAReplayLeavesRoomForDeadJobsUnlessTheyAreArchived(t *testing.T) {
	for store, want := range map[string]string{StoreQueue: `1 (?s).*retention.bytes`, StoreArchive: `0 (?s).*Replayed 2 `} {
		t.Run(store, func(t *testing.T) {
			q := newGuardedQueue(t)
			q.set("dead.letter.topic", "")
			if store == StoreArchive {
				q.set("retention.unfinished", "keep")
			}
			q.send("jobs", "dead=1")
			if q.work("jobs", 1, 0); store == StoreArchive {
				q.empty()
			}
			q.set("dead.letter.topic", "jobs.dead")
			q.sendLarge(2)
			q.work("jobs", 2, 0)
			q.set("retention.bytes", "1MiB")
			q.replay("--execute", want)
		})
	}
}

func TestAReplayDoesNotReplaceANewerValue(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact,delete")
	q.send("jobs", "a=1", "a=2")
	q.work("jobs", 2, 0)
	q.empty()
	q.send("jobs", "b=1", "c=1", "d=1", "b=2", "d")
	q.work("jobs", 3, 2)
	q.replay("", `0 (?s).*Would replay 3 .*Skipped 2 .*Warning: .*newer value`)
	q.replay("--execute --rate 19", `1 (?s).*newer value.*3 messages replayed so far`) // in rounds of one
	if keys := q.work("jobs", 0, 3); keys != "aac" {
		t.Errorf("the replayed jobs have the keys %q, want a twice and then c", keys)
	}
	q.node.Ctl.Expect("topic create table --partitions 3 --config cleanup.policy=compact", "0")
	q.send("table", "b=3")
	q.replay("--execute --to table", `1 (?s).*newer value.*1 message replayed so far`)
}

func TestAReplayNoticesAValueThatArrivesBetweenRounds(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	q.send("jobs", "a=1", "b=1")
	q.work("jobs", 2, 0)
	r, err := NewReplay(q.ctx, q.client, ReplayOptions{Topic: "jobs.dead", Execute: true, Timeout: processtest.Patience})
	processtest.Must(t, err)
	s := r.states[0]
	processtest.Must(t, s.read(q.ctx, q.client, true, nil, func(l *DeadLetter) bool {
		processtest.Must(t, r.add(q.ctx, s, l))
		processtest.Must(t, r.finishRound(q.ctx, s))
		q.send("jobs", "b=2")
		return true
	}))
	if r.done.Records != 1 || r.done.Blocked != 1 {
		t.Errorf("got %+v, want a to be replayed and b to be blocked", r.done)
	}
}

func TestAReplayDoesNotReplaceAnotherGroupsJob(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	q.node.Ctl.Expect("queue create jobs --group audit", "0")
	q.send("jobs", "a=1")
	q.work("jobs", 1, 0)
	q.replay("--execute", `1 (?s).*unfinished job.*group "audit"`)
	q.replay("--all-groups", `0 (?s).*Would replay 1 `)
	q.work("audit", 0, 1)
	q.replay("--execute", `0 (?s).*Replayed 1 `)
}

func TestAForcedReplaySkipsBothChecks(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(3)
	q.send("jobs", "k=newer")
	q.work("jobs", 3, 1)
	q.set("retention.bytes", "1MiB")
	q.set("cleanup.policy", "compact,delete")
	q.replay("--execute", `1 (?s).*newer value.*--force.*0 messages replayed so far`)
	q.replay("--execute --force", `0 (?s).*Replayed 3 `)
}

// user enables authentication. It returns pulsectl for a user who may replay, and has the given grants too.
func (q *guardedQueue) user(grants ...string) processtest.CLI {
	root, dir := processtest.Pulsectl(q.t, "unix:"+q.node.Data+"/admin.sock"), q.t.TempDir()
	root.Run("user create ops --admin --save " + dir + "/ops")
	root.Run("user create shop --save " + dir + "/shop")
	for _, grant := range append(grants, "consume jobs.dead", "manage dlq-replay.* --on group", "produce jobs") {
		root.Run("grant " + grant + " --to shop")
	}
	return q.node.Ctl.With("--user", "shop", "--secret-file", dir+"/shop")
}

func TestOnlyQueueFailedNeedsToReadACompactedTopic(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	q.send("jobs", "a=1")
	q.work("jobs", 1, 0)
	shop := q.user("join jobs")
	shop.Expect("queue failed jobs --all --retry --execute", `[12] (?s).*needs the consume permission.*changed 0 jobs`)
	shop.Expect("dlq replay jobs.dead --execute", `0 (?s).*Replayed 1 `)
}

func TestAReplayThatCannotSeeTheGroupSendsOnlyWhatFitsInTheTopic(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(3)
	q.work("jobs", 3, 0)
	q.sendLarge(3)
	q.set("retention.bytes", "3MiB")
	shop := q.user()
	denied := `1 (?s).*needs the see permission on group "%s".*--force.* %d messages replayed so far`
	shop.Expect("dlq replay jobs.dead", `0 (?s).*Would replay 2 .*Warning: .*see permission`)
	shop.Expect("dlq replay jobs.dead --execute", fmt.Sprintf(denied, "jobs", 2))
	processtest.Pulsectl(t, "unix:"+q.node.Data+"/admin.sock").Run("topic alter jobs --config retention.bytes=2560KiB --allow-data-loss")
	shop.Expect("dlq replay jobs.dead --execute", fmt.Sprintf(denied, "jobs", 0))
	shop.Expect("dlq replay jobs.dead --execute --all-groups", fmt.Sprintf(denied, "jobs", 0))
	shop.Expect("dlq replay jobs.dead --execute --to jobs", fmt.Sprintf(denied, `\*`, 0))
	shop.Expect("dlq replay jobs.dead --execute --force", `0 (?s).*Replayed 1 `)
}

func TestASmallReplayFitsInANearlyFullQueue(t *testing.T) {
	q := newGuardedQueue(t)
	q.send("jobs", "small=1")
	q.work("jobs", 1, 0)
	q.sendLarge(3)
	q.set("retention.bytes", "1MiB")
	q.replay("--execute", `0 (?s).*Replayed 1 `)
}

func TestAnAbandonedGroupBlocksOnlyItsOwnReplaysOnceItLosesJobs(t *testing.T) {
	q := newGuardedQueue(t)
	q.node.Ctl.Run("queue create jobs --group old")
	q.set("retention.bytes", "2MiB")
	q.send("jobs", "a=1")
	q.work("old", 1, 0)
	q.work("jobs", 0, 1)
	sendAndWork := func(rejects, acks int) {
		q.sendLarge(rejects + acks)
		q.work("jobs", rejects, acks)
	}
	sendAndWork(1, 6)
	q.replay("--execute --filter group=jobs", `1 (?s).*group "old"`) // this could delete its first job
	sendAndWork(0, 4)
	processtest.Eventually(t, func() bool {
		p, err := partitionsOf(q.ctx, q.client.Admin(), "jobs", 0)
		processtest.Must(t, err)
		return p[0].LogStartOffset > 1
	})
	q.replay("--execute --all-groups", `1 (?s).*group "old".* 0 messages replayed so far`)
	q.replay("--execute", `1 (?s).*group "old".* 1 message replayed so far`)
	q.work("jobs", 0, 1)
}

func TestAReplayWaitsForATransactionOnlyIfItMayFillTheQueue(t *testing.T) {
	q := newGuardedQueue(t)
	q.sendLarge(2)
	q.work("jobs", 2, 0)
	q.set("retention.bytes", "4MiB")
	processtest.Must(t, q.client.Transact(q.ctx, func(tx *pulsemq.Tx) error {
		random := rand.NewChaCha8([32]byte{})
		for range 3 {
			value := make([]byte, 600_000)
			_, _ = random.Read(value)
			processtest.Must(t, tx.Send(&pulsemq.Message{Topic: "jobs", Value: value}))
		}
		processtest.Eventually(t, func() bool {
			p, err := partitionsOf(q.ctx, q.client.Admin(), "jobs", 0)
			processtest.Must(t, err)
			return p[0].ActualHighWatermark >= p[0].HighWatermark+2
		})
		q.replay("--execute --filter message=0@0", `0 (?s).*Replayed 1 `)
		q.set("retention.bytes", "1536KiB")
		q.replay("--execute --timeout 2s", `1 (?s).*open transaction.* 0 messages replayed so far`)
		return nil
	}, pulsemq.TxTimeout(processtest.Patience)))
}

func TestADryRunDoesNotWaitForAnOpenTransaction(t *testing.T) {
	q := newGuardedQueue(t)
	q.send("jobs", "a=1")
	q.work("jobs", 1, 0)
	q.set("retention.bytes", "1GiB")
	processtest.Must(t, q.client.Transact(q.ctx, func(tx *pulsemq.Tx) error {
		for range 3 { // more than one batch, so that some are written before the commit
			processtest.Must(t, tx.Send(&pulsemq.Message{Topic: "jobs", Value: make([]byte, 600_000)}))
		}
		q.replay("", `0 (?s).*Would replay 1 .*incomplete: topic jobs has an open transaction`)
		return nil
	}, pulsemq.TxTimeout(processtest.Patience)))
}

func TestADryRunStopsCheckingKeysBeforeItsDeadline(t *testing.T) {
	q := newGuardedQueue(t)
	q.set("cleanup.policy", "compact")
	q.send("jobs", "a=1")
	q.work("jobs", 1, 0)
	q.send("jobs", "a=2")
	for _, execute := range []bool{false, true} {
		o := ReplayOptions{Topic: "jobs.dead", Execute: execute, Timeout: processtest.Patience}
		r, err := NewReplay(q.ctx, q.client, o)
		processtest.Must(t, err)
		if done, _ := r.Run(q.ctx); done.Blocked != 1 || r.keysDeadline.IsZero() != execute {
			t.Errorf("got %+v and the deadline %v, want a blocked message, and a deadline only in a dry run", done, r.keysDeadline)
		}
	}
	r, err := NewReplay(q.ctx, q.client, ReplayOptions{Topic: "jobs.dead", Timeout: processtest.Patience})
	processtest.Must(t, err)
	r.keysDeadline = time.Unix(1, 0)
	processtest.Must(t, r.runPartition(q.ctx, r.states[0]))
	if r.done.Records != 1 || r.done.Unchecked == "" {
		t.Errorf("got %+v, want one unchecked message", r.done)
	}
}

func TestAReplayNoticesAWorkerThatStartsLater(t *testing.T) {
	q := newGuardedQueue(t)
	q.send("jobs", "a=1")
	r, err := NewReplay(q.ctx, q.client, ReplayOptions{Topic: "jobs.dead", Timeout: processtest.Patience})
	processtest.Must(t, err)
	g := &partitionGuard{replay: r, to: &destination{}, topic: "jobs"}
	processtest.Must(t, g.measure(q.ctx, &pulsemq.Message{}))
	worker := q.worker("jobs")
	job, err := worker.Poll(q.ctx)
	processtest.Must(t, err)
	if processtest.Must(t, g.measure(q.ctx, &pulsemq.Message{})); !g.room.hadWorkers || !g.room.slowest.busy {
		t.Errorf("got %+v, want a busy worker", g.room)
	}
	processtest.Must(t, job.Ack().Wait(q.ctx))
	processtest.Must(t, worker.Close(q.ctx))
}
