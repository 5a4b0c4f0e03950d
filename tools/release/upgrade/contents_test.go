package upgrade

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These are the levels of the first releases that have a feature.
const (
	hasClusters, hasSchedules, hasUsers, hasBackups = core.LevelWindows, core.LevelWindows, core.LevelWindows, core.LevelWindows
	hasTransactions, hasBuckets, backsUpUsers       = core.LevelMirroring, core.LevelMirroring, core.LevelMirroring
	backsUpJobStates                                = core.LevelOperations
)

const password = "the-password-of-the-user-ops"

var errRejected = errors.New("rejected on purpose")

// fill writes one of everything that a release can store. Each topic gets the flags.
func (s *fixture) fill(r release, flags string) {
	create := func(topic string) { s.ctl(r, "topic create "+topic+" --partitions 1"+flags) }
	create("events --config retention.ms=100h")
	s.ctl(r, "produce events --key k --header h=v", numbers(0, 30))
	s.ctl(r, "consume events -g readers -n 10")
	create("unsynced --config durability=batch")
	s.ctl(r, "produce unsynced", numbers(0, 30))
	s.ctl(r, "topic create spread --partitions 3"+flags)
	for partition := range 3 {
		s.ctl(r, fmt.Sprint("produce spread --partition ", partition), numbers(10*partition, 11*partition+1))
	}

	// The acked job comes after the one that waits for a retry, so the queue's state has a gap.
	create("jobs.dead")
	create("jobs --config dead.letter.topic=jobs.dead")
	s.ctl(r, "produce jobs", "retrying", "acked", "rejected")
	s.work("workers", "jobs", func(job *pulsemq.QueueMessage) error { return job.Nack(time.Hour, "on purpose").Wait(s.Context()) },
		func(job *pulsemq.QueueMessage) error { return job.Ack().Wait(s.Context()) }, s.reject)
	s.ctl(r, "consume jobs.dead --follow -n 1")
	s.ctl(r, "produce jobs", "ready")
	create("reports") // it has no dead-letter topic
	s.ctl(r, "produce reports", "dead")
	s.work("reporters", "reports", s.reject)

	if r.level >= hasSchedules {
		s.ctl(r, "produce jobs --delay 1h", "scheduled")
		s.ctl(r, "cron set jobs yearly @yearly --value cron")
		s.ctl(r, "queue alter workers --config max.rate=700")
		create("ids --config dedup.window.ms=1h")
		s.ctl(r, "produce ids --id once", "first")
	}
	if r.level >= hasUsers {
		s.root(r).Run("user create ops --admin --new-secret-file " + s.passwordFile())
		s.root(r).Run("user create shop")
		s.root(r).Run("grant produce events --to shop")
	}
	if r.level >= hasTransactions {
		create("outcomes")
		for _, outcome := range []error{errRejected, nil, errRejected, nil, errRejected} {
			if err := s.transact(fmt.Sprint(outcome == nil), outcome); err != outcome {
				s.Fatalf("a transaction returned %v, want %v", err, outcome)
			}
		}
		s.ctl(r, "consume outcomes --follow -n 4")
	}
}

func (s *fixture) passwordFile() string {
	file := s.TempDir() + "/password"
	must(0, os.WriteFile(file, []byte(password), 0o600))
	return file
}

// work gives a queue's next jobs to the functions, one to each.
func (s *fixture) work(group, topic string, handlers ...func(*pulsemq.QueueMessage) error) {
	ctx := processtest.Context(s.T)
	worker := must(s.Connect().NewQueueConsumer(group, pulsemq.QueueTopics(topic)))
	for _, handle := range handlers {
		must(0, handle(must(worker.Poll(ctx))))
	}
	must(0, worker.Close(ctx))
}

func (s *fixture) reject(job *pulsemq.QueueMessage) error {
	return job.Reject("on purpose").Wait(s.Context())
}

// transact sends two messages in a transaction whose function returns outcome. They are so large that
// the first is written even if the transaction aborts.
func (s *fixture) transact(value string, outcome error) error {
	return s.Connect().Transact(s.Context(), func(tx *pulsemq.Tx) error {
		m := &pulsemq.Message{Topic: "outcomes", Value: fmt.Appendf(nil, "%-200000s", value)}
		return cmp.Or(tx.Send(m), tx.Send(m), outcome)
	}, pulsemq.TxTimeout(time.Minute))
}

// wantContents checks everything that fill wrote with a release, and that the broker can continue from it.
func (s *fixture) wantContents(r release) {
	s.wantMessages(r)
	s.wantJobs()
	if r.level >= hasUsers {
		s.wantUsers()
	}
	if r.level >= hasSchedules {
		s.Ctl.Run("produce ids --id once", "duplicate")
		s.wantOutput("consume ids", "first\n")
	}
}

// wantMessages checks the messages, offsets, schedules and settings, which every backup has too.
func (s *fixture) wantMessages(r release) {
	var events strings.Builder
	for n := range 30 {
		fmt.Fprintf(&events, "%d/k/h=v/%d\n", n, n)
	}
	s.wantOutput(`consume events --format %o/%k/%h/%v\n`, events.String())
	s.wantOutput("consume events -g readers -n 2", "10\n11\n")
	s.Ctl.Expect("topic describe events", `0 retention.ms +(100h|4d4h|360000000)`)
	s.wantOutput("consume unsynced", numbers(0, 30))
	for partition := range 3 {
		s.wantOutput(fmt.Sprint("consume spread --partition ", partition), numbers(10*partition, 11*partition+1))
	}
	s.wantOutput("consume jobs", "retrying\nacked\nrejected\nready\n")
	s.wantOutput("consume jobs.dead", "rejected\n")
	s.Ctl.Expect(`consume jobs.dead --format %h\n`,
		`0 mq-topic=jobs,mq-partition=0,mq-offset=2,mq-timestamp=\d+,mq-group=workers,mq-attempts=1,mq-reason=rejected: on purpose`)
	s.Ctl.Expect("topic describe jobs", `0 dead.letter.topic +jobs.dead`)
	if r.level >= hasSchedules {
		s.Ctl.Expect("scheduled list jobs", `0 "scheduled"`)
		s.Ctl.Expect("cron list jobs", `0 yearly +"@yearly"`)
		s.Ctl.Expect("queue config workers", `0 max.rate\W+700`)
	}
	if r.level >= hasTransactions {
		if got := strings.ReplaceAll(s.Ctl.Run("consume outcomes"), " ", ""); got != strings.Repeat("true\n", 4) {
			s.Fatalf("consume outcomes prints %q, want only the committed messages", got)
		}
		must(0, s.transact("later", nil))
	}
}

// wantJobs checks that each job has its state: only the ready one runs, and then a new one.
func (s *fixture) wantJobs() {
	s.Ctl.Run("produce jobs", "new")
	s.wantOutput("consume jobs -g workers --queue -n 2", "ready\nnew\n")
	s.Ctl.Expect("queue describe workers -o json", `0 "available":0,"leased":0,"delayed":1,"dying":0,"dead":0,`)
	s.Ctl.Expect("queue describe reporters -o json", `0 "available":0,"leased":0,"delayed":0,"dying":0,"dead":1,`)
}

func (s *fixture) wantUsers() {
	s.root(currentRelease(s.T)).Expect("access export", `0 (?s)shop.*topic:events`)
}

// wantPassword starts a stopped broker with authentication, and signs in as the user that a release has created.
func (s *fixture) wantPassword(r release) {
	if r.level < hasUsers {
		return
	}
	s.Start("security.login=required")
	s.Ctl.Expect("access whoami --user ops --secret-file "+s.passwordFile(), `0 ^user:ops .*admin`)
}
