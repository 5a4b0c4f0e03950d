package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/backup"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// These tests use the topic "jobs", which has one partition, and its queue group "workers".

func (s *fixture) send(messages ...pulsemq.Message) {
	s.t.Helper()
	producer, err := s.client.NewProducer()
	must(s.t, err)
	for _, m := range messages {
		m.Topic = "jobs"
		must(s.t, producer.SendAsync(s.ctx, &m, func(_ pulsemq.Result, err error) {
			if err != nil {
				s.t.Error(err)
			}
		}))
	}
	must(s.t, producer.Close(s.ctx))
}

func delayed(name string, by time.Duration) pulsemq.Message {
	return pulsemq.Message{Key: []byte(name), Value: []byte(name), DeliverAt: time.Now().Add(by)}
}

// work leases n jobs, settles them with the outcome that settle gives, and leaves the group.
func (s *fixture) work(n int, settle func(*pulsemq.QueueMessage) *pulsemq.QueueOutcome) {
	s.t.Helper()
	worker, err := s.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"), pulsemq.QueueOnDemand(),
		pulsemq.QueueConcurrency(1000))
	must(s.t, err)
	for n > 0 {
		jobs, err := worker.PollBatch(s.ctx, min(n, 1000))
		must(s.t, err)
		var outcomes []*pulsemq.QueueOutcome
		for _, job := range jobs {
			outcomes, n = append(outcomes, settle(job)), n-1
		}
		for _, o := range outcomes {
			must(s.t, o.Wait(s.ctx))
		}
	}
	must(s.t, worker.Close(s.ctx))
}

// byName settles a job as its value says.
func byName(job *pulsemq.QueueMessage) *pulsemq.QueueOutcome {
	switch name := string(job.Value); {
	case strings.HasPrefix(name, "retry"):
		return job.Nack(time.Hour, "busy")
	case strings.HasPrefix(name, "dead"):
		return job.Reject("invalid")
	}
	return job.Ack()
}

// wantRun checks that exactly these jobs are ready. Each has the form VALUE/ATTEMPT.
func (s *fixture) wantRun(want ...string) {
	s.t.Helper()
	s.produce("jobs", 0, "last") // a job that should not run would come before it
	var got []string
	s.work(len(want)+1, func(job *pulsemq.QueueMessage) *pulsemq.QueueOutcome {
		got = append(got, fmt.Sprintf("%s/%d", job.Value, job.Attempt))
		return job.Ack()
	})
	want = append(want, "last/1")
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Fatalf("the jobs %.500s ran, want %.500s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

// wantEnded calls RetryNow or RequeueDead for all offsets, and checks the number of jobs.
func (s *fixture) wantEnded(want int, call func(context.Context, string, string, uint32, int64, int64) (int, error)) {
	s.t.Helper()
	if n, err := call(s.ctx, "workers", "jobs", 0, 0, math.MaxInt64); n != want || err != nil {
		s.t.Fatalf("%d jobs became ready (%v), want %d", n, err, want)
	}
}

// pending describes the delayed messages and cron schedules.
func (s *fixture) pending() (list []string) {
	s.t.Helper()
	for cursor := []byte(nil); ; {
		page, err := s.admin.DescribeScheduled(s.ctx, "jobs", 1000, cursor)
		must(s.t, err)
		for _, m := range page.Messages {
			list = append(list, fmt.Sprint(string(m.Key), " ", proto.CRC(m.Value), m.DeliverAt, m.Priority, m.Headers))
		}
		for _, c := range page.Schedules {
			list = append(list, fmt.Sprint(c))
		}
		if cursor = page.Cursor; len(cursor) == 0 {
			return list
		}
	}
}

// awaitCheckpoint waits until the source's current state is safe at the destination.
func (m *testMirror) awaitCheckpoint() {
	m.t.Helper()
	now := time.Now()
	processtest.Eventually(m.t, func() error {
		_, totals := m.Status()
		return processtest.Want(totals.OffsetsAt.After(now), "the mirror has written no new checkpoint")
	})
}

func (s *fixture) force() {
	s.t.Helper()
	o := Options{Timeout: processtest.Patience, Log: slog.New(slog.DiscardHandler)}
	_, err := New(nil, s.admin, o).Force(s.ctx, true, 0)
	must(s.t, err)
}

// eachRecovery fills a source, recovers it in each possible way, and checks the destination.
func eachRecovery(t *testing.T, fill func(source *fixture), check func(destination *fixture), settings ...string) {
	node := processtest.Start(t, append(settings, "kafka.port=0")...)
	source := connect(t, node)
	fill(source)
	t.Run("backup", func(t *testing.T) {
		destination, dir := startFixture(t, settings...), t.TempDir()
		_, err := (&backup.Job{Client: source.client, Dir: dir, Timeout: processtest.Patience}).Backup(source.ctx)
		must(t, err)
		_, err = (&backup.Job{Client: destination.client, Dir: dir, Timeout: processtest.Patience}).Restore(source.ctx)
		must(t, err)
		check(destination)
	})
	t.Run("promotion", func(t *testing.T) {
		destination := startFixture(t, settings...)
		m := runMirror(source, destination, Options{Groups: Select(nil, []string{"*"})})
		m.awaitCheckpoint()
		m.stop()
		o := promptly(nil)
		o.IgnoreActiveGroups = true
		_, err := newMirror(source, destination, Options{}).Promote(source.ctx, o)
		must(t, err)
		check(destination)
	})
	t.Run("forced", func(t *testing.T) {
		standby := processtest.Start(t, settings...)
		destination := connect(t, standby)
		m := runMirror(source, destination, Options{})
		m.awaitCheckpoint()
		node.Crash()
		m.stop()
		standby.Crash()
		standby.Start()
		destination = connect(t, standby)
		destination.force()
		check(destination)
	})
}

func TestRecoveryKeepsTheStatesOfJobs(t *testing.T) {
	const retries = 5000 // several pages
	eachRecovery(t, func(s *fixture) {
		s.create("jobs", 1, "queue.priorities=2")
		values := []string{"trimmed", "dead"}
		for range retries {
			values = append(values, "retry", "done")
		}
		for batch := range slices.Chunk(values, 500) {
			s.produce("jobs", 0, batch...)
		}
		s.work(len(values), byName)
		_, err := s.admin.DeleteRecords(s.ctx, "jobs", 0, 1)
		must(t, err)
		s.produce("jobs", 0, "in flight")
		s.work(1, func(job *pulsemq.QueueMessage) *pulsemq.QueueOutcome { return job.HandOff(time.Hour) })
		must(t, s.kafkaClient().ProduceSync(s.ctx, &kgo.Record{Topic: "jobs", Value: []byte("not urgent"),
			Headers: []kgo.RecordHeader{{Key: proto.HeaderPriority, Value: []byte("1")}}}).FirstErr())
		s.send(pulsemq.Message{Value: []byte("done"), Priority: 1}, pulsemq.Message{Value: []byte("urgent"), Priority: 1})
		s.work(1, byName)
	}, func(d *fixture) {
		d.wantRun("in flight/1", "not urgent/1", "urgent/1")
		described, err := d.admin.DescribeQueue(d.ctx, "workers")
		if must(d.t, err); len(described[0].DeadPlaces) != 1 || described[0].DeadPlaces[0].Reason != "invalid" ||
			described[0].Blockers[1].Reason != "busy" {
			d.t.Errorf("want the jobs' errors, got %+v", described[0])
		}
		d.wantEnded(1, d.admin.RequeueDead)
		d.wantEnded(retries, d.admin.RetryNow)
		d.wantRun(append(slices.Repeat([]string{"retry/2"}, retries), "dead/1")...)
	})
}

func TestRecoveryKeepsDeadLettersAndSchedules(t *testing.T) {
	var pending []string
	eachRecovery(t, func(s *fixture) {
		s.create("dead", 1)
		s.create("jobs", 1, "dead.letter.topic=dead")
		s.produce("jobs", 0, "retry", "dead 0", "dead 1", "dead 2")
		s.work(4, byName)
		processtest.Eventually(t, func() error {
			described, err := s.admin.DescribeQueue(s.ctx, "workers")
			return processtest.Want(err == nil && described[0].Dying == 0, "got %+v and %v", described, err)
		})
		_, err := s.admin.ReplayDeadLetter(s.ctx, "dead", 0, 0, false)
		must(t, err)
		_, err = s.admin.DiscardDeadLetter(s.ctx, "dead", 0, 1)
		must(t, err)
		large := delayed("large", time.Hour)
		large.Value = make([]byte, 900<<10)
		s.send(delayed("later", 2*time.Hour), delayed("canceled", time.Hour), large)
		must(t, s.admin.CancelByKey(s.ctx, "jobs", []byte("canceled")))
		_, err = s.admin.SetSchedule(s.ctx, pulsemq.Schedule{Name: "leap", Cron: "0 9 29 2 *", Message: pulsemq.Message{Topic: "jobs"}})
		must(t, err)
		pending = s.pending()
	}, func(d *fixture) {
		for i, want := range []proto.JobState{proto.JobStateReplayed, proto.JobStateDiscarded, proto.JobStateDead} {
			job, err := d.admin.FindJob(d.ctx, pulsemq.JobQuery{Topic: "jobs", Group: "workers", Offset: int64(1 + i)})
			if err != nil || job.State != want {
				d.t.Errorf("dead letter %d is %v (%v), want %v", i, job.State, err, want)
			}
		}
		if got := d.pending(); len(got) != 3 || !slices.Equal(got, pending) {
			d.t.Errorf("got the scheduled messages %v, want %v", got, pending)
		}
		d.wantRun("dead 0/1")
	})
}

// The copied messages have the producer IDs of the source's scheduler, which the destination's may use too.
func TestCronAndDelayedMessagesArriveAfterARecovery(t *testing.T) {
	deliver := func(s *fixture, name string) {
		_, err := s.admin.SetSchedule(s.ctx, pulsemq.Schedule{Name: name, Cron: "* * * * * *",
			Message: pulsemq.Message{Topic: "jobs", Value: []byte(name + " run")}})
		must(s.t, err)
		s.send(delayed(name+" delay", 100*time.Millisecond))
		for seen := map[string]bool{}; !seen[name+" run"] || !seen[name+" delay"]; {
			s.work(1, func(job *pulsemq.QueueMessage) *pulsemq.QueueOutcome {
				seen[string(job.Value)] = true
				return job.Ack()
			})
		}
		_, err = s.admin.DeleteSchedule(s.ctx, "jobs", name)
		must(s.t, err)
	}
	eachRecovery(t, func(s *fixture) {
		s.create("jobs", 1)
		deliver(s, "source")
	}, func(d *fixture) { deliver(d, "destination") })
}

func TestStandbyFollowsRequeuesAndResets(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "done", "again", "retry", "dead")
	source.work(4, byName)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()
	source.commit("workers", "jobs", 1)
	m = runMirror(source, destination, Options{})
	destination.awaitCommitted("workers", "jobs", 1)
	source.work(3, byName)
	m.awaitCheckpoint()
	source.wantEnded(1, source.admin.RequeueDead)
	m.awaitCheckpoint()
	destination.force()
	destination.wantRun("dead/1")
}

func TestStandbyEndsNoWorkWhoseResultIsMissing(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "first", "done", "second")
	source.work(2, func(job *pulsemq.QueueMessage) *pulsemq.QueueOutcome {
		if job.Offset == 0 {
			return job.Snooze(time.Hour)
		}
		return job.Ack()
	})
	source.send(delayed("early", time.Hour))
	source.commit("readers", "jobs", 0)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()

	source.begin("jobs", "open") // the mirror can't copy the later messages
	page, err := source.admin.DescribeScheduled(source.ctx, "jobs", 1, nil)
	must(t, err)
	_, err = source.admin.DeliverScheduled(source.ctx, &page.Messages[0])
	must(t, err)
	source.wantEnded(1, source.admin.RetryNow)
	source.work(2, byName)
	source.send(delayed("new", time.Hour))
	source.commit("readers", "jobs", 3)
	destination.awaitSafe("readers", "jobs", 3, 0)
	m.stop()
	destination.force()
	if got := destination.pending(); len(got) != 2 {
		t.Errorf("want the message whose delivery was not copied and the new one, got %v", got)
	}
	destination.wantEnded(1, destination.admin.RetryNow)
	destination.wantRun("first/1", "second/1")
}

func TestTwoMirrorsCopyEachDelayedMessageOnceThroughFailovers(t *testing.T) {
	from, to := processtest.StartCluster(t, 3, "kafka.port=0"), processtest.StartCluster(t, 3)
	source, destination := connect(t, from.Nodes...), connect(t, to.Nodes...)
	source.create("jobs", 1)
	mirrors := []*testMirror{runMirror(source, destination, Options{}), runMirror(source, destination, Options{})}
	for round, c := range []*processtest.Cluster{nil, from, to} {
		var messages []pulsemq.Message
		for i := range 5000 {
			messages = append(messages, delayed(fmt.Sprint(round, " ", i), time.Hour+time.Duration(i%97)*time.Second))
		}
		source.send(append(messages, delayed("soon", 100*time.Millisecond))...)
		must(t, source.admin.CancelByKey(source.ctx, "jobs", fmt.Append(nil, "0 ", 96-round)))
		if c != nil {
			d, err := c.Connect().Admin().AwaitLeaders(source.ctx, proto.ScheduleTopic("jobs"))
			must(t, err)
			c.Nodes[d.Partitions[0].Leader-1].Crash()
		}
		source.awaitBounds("jobs", fmt.Sprint("0-", round+1))
		mirrors[0].awaitCheckpoint()
	}
	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	if got, want := destination.pending(), source.pending(); len(got) != 15000-3 || !slices.Equal(got, want) {
		t.Errorf("the destination has %d delayed messages, want the source's %d", len(got), len(want))
	}
	destination.send(delayed("own", time.Millisecond))
	destination.awaitBounds("jobs", "0-4")
	destination.wantRun("soon/1", "soon/1", "soon/1", "own/1")
}

func TestRecoveryKeepsTheBacklogOfAReplacedFilter(t *testing.T) {
	const backlog = 1500 // more than a group scans ahead
	eachRecovery(t, func(s *fixture) {
		_, err := s.admin.CreateQueue(s.ctx, pulsemq.QueueSpec{Name: "jobs", Group: "workers", Partitions: 1,
			GroupConfig: map[string]string{"filter": "key=old"}})
		must(t, err)
		for range backlog / 100 {
			s.produce("jobs", 0, slices.Repeat([]string{"old", "other"}, 100)...)
		}
		must(t, s.admin.AlterQueue(s.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{"filter": "key=last"}, AllowDataLoss: true}))
		s.produce("jobs", 0, "old")
	}, func(d *fixture) { d.wantRun(slices.Repeat([]string{"old/1"}, backlog)...) })
}

const quickRetention = "storage.retention-interval=100ms"

// archiveAll waits until all dead jobs have been archived, and the given number of messages has been deleted.
func (s *fixture) archiveAll(messages int) {
	s.t.Helper()
	s.alter("jobs", pulsemq.TopicChange{Set: map[string]string{"retention.ms": "1s"}})
	s.awaitBounds("jobs", fmt.Sprint(messages, "-", messages))
	s.alter("jobs", pulsemq.TopicChange{Unset: []string{"retention.ms"}})
}

func TestRecoveryKeepsArchivedJobs(t *testing.T) {
	large := "dead" + strings.Repeat(".", 1<<20) // with its key, it exceeds one request
	eachRecovery(t, func(s *fixture) {
		s.create("jobs", 1, "max.message.bytes=4MB")
		s.produce("jobs", 0, "done", "dead 1", "done")
		s.produce("jobs", 0, large)
		s.work(4, byName)
		s.archiveAll(4)
		s.produce("jobs", 0, "dead 2", "done", "ready")
		s.work(2, byName)
	}, func(d *fixture) {
		d.wantRun("ready/1")
		d.wantEnded(3, d.admin.RequeueDead)
		d.wantRun("dead 1/1", large+"/1", "dead 2/1")
	}, quickRetention)
}

func TestRecoveryKeepsTheOrderOfArchivedJobs(t *testing.T) {
	eachRecovery(t, func(s *fixture) {
		s.create("jobs", 1, "queue.priorities=3")
		for i, priority := range []uint8{1, 0, 2} { // they are archived by priority
			s.send(pulsemq.Message{Value: fmt.Append(nil, "dead ", i), Priority: priority})
		}
		s.work(3, byName)
		s.archiveAll(3)
	}, func(d *fixture) {
		_, err := d.admin.RequeueDead(d.ctx, "workers", "jobs", 0, 0, 1)
		must(d.t, err)
		d.wantRun("dead 0/1")
	}, quickRetention)
}

func TestStandbyFollowsTheArchive(t *testing.T) {
	for _, safe := range []bool{true, false} {
		source, destination := startFixture(t, quickRetention), startFixture(t)
		source.create("jobs", 1)
		source.create("other", 1)
		source.produce("jobs", 0, "dead 0", "done", "dead 2", "dead 3")
		source.work(4, byName)
		m := runMirror(source, destination, Options{})
		if m.awaitCheckpoint(); !safe {
			source.begin("other", "open")
		}
		source.archiveAll(4)
		source.produce("jobs", 0, "new") // an idle fetch reports the log start late
		destination.awaitBounds("jobs", "4-5")
		_, err := source.admin.RequeueDead(source.ctx, "workers", "jobs", 0, 0, 3)
		if must(t, err); safe {
			m.awaitCheckpoint()
		} else {
			destination.awaitBounds("jobs", "4-7")
			m.awaitRounds(3)
		}
		destination.force()
		destination.wantRun("new/1", "dead 0/1", "dead 2/1")
		destination.wantEnded(map[bool]int{true: 1, false: 3}[safe], destination.admin.RequeueDead)
	}
}

func TestStandbyFollowsADiscardInAnIdleQueue(t *testing.T) {
	for _, archived := range []bool{true, false} {
		source, destination := startFixture(t, quickRetention), startFixture(t)
		source.create("jobs", 1)
		source.produce("jobs", 0, "dead 0", "dead 1")
		if source.work(2, byName); archived {
			source.archiveAll(2)
		}
		m := runMirror(source, destination, Options{})
		m.awaitCheckpoint()
		_, err := source.admin.DiscardDead(source.ctx, "workers", "jobs", 0, 0, 1)
		must(t, err)
		m.awaitCheckpoint()
		destination.force()
		destination.wantEnded(1, destination.admin.RequeueDead)
	}
}

func TestArchivedJobsNeedThePermissionsForMessages(t *testing.T) {
	node := processtest.Start(t, "kafka.port=0")
	s := connect(t, node)
	id := s.create("jobs", 1)
	root, secret := processtest.Pulsectl(t, "unix:"+node.Data+"/admin.sock"), t.TempDir()+"/secret"
	root.Run("user create root --admin")
	root.Run("user create ops --save " + secret)
	root.Run("grant manage jobs --to ops")
	root.Run("grant manage workers --on group --to ops")
	admin := node.Connect(pulsemq.ClientUserFunc("ops", pulsemq.FromFile(secret))).Admin()
	source, err := NewSource(SourceConfig{URL: "kafka://" + s.kafka, User: "ops", SecretFile: secret})
	must(t, err)
	defer source.Close()
	native := func(m proto.Message) error {
		return admin.CallLeader(s.ctx, "jobs", 0, func(pulsemq.TopicID) proto.Message { return m }, proto.NewResponse(m.Command()))
	}
	for _, batch := range []*proto.ArchivedBatch{nil, {}} {
		read := &proto.ExportJobsRequest{Group: "workers", TopicID: id, Archive: batch != nil}
		for i, err := range []error{native(read), source.export(s.ctx, 1, read, new(proto.ExportJobsResponse)),
			native(&proto.ImportJobsRequest{Group: "workers", TopicID: id, Archived: batch})} {
			if errors.Is(err, pulsemq.ErrNotAllowed) != read.Archive {
				t.Errorf("request %d with archive=%v returns %v, want only the archive to be denied", i, read.Archive, err)
			}
		}
	}
}

// Each job schedules its successor before it is acknowledged, so a chain ends only if a job is lost.
func TestForcedPromotionUnderLoadBreaksNoChainOfJobs(t *testing.T) {
	const chains = 100
	node := processtest.Start(t, "kafka.port=0")
	source, destination := connect(t, node), startFixture(t)
	source.create("jobs", 3, "queue.priorities=2")
	for i := range chains {
		source.produce("jobs", uint32(i%3), fmt.Sprint(i))
	}
	m := runMirror(source, destination, Options{})
	producer, err := source.client.NewProducer()
	must(t, err)
	worker, err := source.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"), pulsemq.QueueConcurrency(32))
	must(t, err)
	var finished atomic.Int64
	go func() { // it ends with the test
		_ = worker.Handle(source.ctx, func(ctx context.Context, job *pulsemq.QueueMessage) error {
			next := delayed(string(job.Value), time.Duration(job.Offset%50)*time.Millisecond)
			next.Topic, next.Priority = "jobs", uint8(finished.Add(1)%2)
			_, err := producer.Send(ctx, &next)
			return err
		})
	}()
	processtest.Eventually(t, func() bool { return finished.Load() > 20*chains })
	m.awaitCheckpoint()
	node.Crash()
	m.stop()
	destination.force()

	successor, err := destination.client.NewQueueConsumer("workers", pulsemq.QueueTopics("jobs"))
	must(t, err)
	defer successor.Close(destination.ctx)
	for continued := map[string]bool{}; len(continued) < chains; {
		job, err := successor.Poll(destination.ctx)
		if err != nil {
			t.Fatalf("only %d of %d chains have continued: %v", len(continued), chains, err)
		}
		continued[string(job.Value)] = true
		job.Ack()
	}
}

func TestStandbyDoesNotLogTheTrimsThatItCopies(t *testing.T) {
	node := processtest.Start(t)
	source, destination := startFixture(t), connect(t, node)
	source.create("jobs", 1)
	source.produce("jobs", 0, "a", "b")
	_, err := source.admin.DeleteRecords(source.ctx, "jobs", 0, 1)
	must(t, err)
	runMirror(source, destination, Options{})
	destination.awaitBounds("jobs", "1-2")
	destination.force()
	_, err = destination.admin.DeleteRecords(source.ctx, "jobs", 0, 2)
	must(t, err)
	if node.Stop(); strings.Count(node.Logged(), "records were deleted") != 1 {
		t.Errorf("want only the trim after the promotion in the log:\n%s", node.Logged())
	}
}

func TestMirrorCopiesMessagesWhileItReadsTheQueues(t *testing.T) {
	destination, source := failOverWithUncopiedSchedules(t)
	source.produce("jobs", 0, "new")
	m := newMirror(source, destination, Options{DiscardScheduled: true})
	m.mode = modeRun
	// The round logs the removal of the delayed message while it reads the queues.
	logged := false
	m.options.Log = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if strings.Contains(a.Value.String(), "removed a topic's delayed messages") {
			logged = true
			if _, totals := m.Status(); totals.WatermarksAt.IsZero() {
				t.Error("want the lag to be known")
			} else {
				destination.awaitBounds("jobs", "0-2")
			}
		}
		return a
	}}))
	ctx, stop := context.WithCancel(source.ctx)
	defer m.goroutines.Wait()
	defer stop()
	if m.round(ctx, true); !logged {
		t.Error("want the removal of the delayed message in the log")
	}
}

func TestStandbyStaysSafeWhileTopicsAndGroupsComeAndGo(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "retry", "done", "ready")
	m := runMirror(source, destination, Options{})
	for i := range 20 {
		name := fmt.Sprint("temp", i)
		source.create(name, 1)
		source.produce(name, 0, "a")
		_, err := source.admin.CreateQueue(source.ctx, pulsemq.QueueSpec{Name: name, Group: name, KeepTopic: true})
		must(t, err)
		m.awaitRounds(i % 3)
		_, err = source.admin.DeleteTopic(source.ctx, name)
		must(t, errors.Join(err, source.admin.DeleteGroup(source.ctx, name)))
	}
	source.work(2, byName)
	m.awaitCheckpoint()
	destination.force()
	destination.wantRun("ready/1")
}

func TestStandbyReportsNoLossForAGroupThatTheSourceHasDeleted(t *testing.T) {
	node := processtest.Start(t)
	source, destination := startFixture(t), connect(t, node)
	source.create("jobs", 1)
	source.produce("jobs", 0, "done", "ready")
	source.work(1, byName)
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	must(t, source.admin.DeleteGroup(source.ctx, "workers"))
	m.awaitCheckpoint()
	_, err := source.admin.DeleteRecords(source.ctx, "jobs", 0, 2)
	must(t, err)
	source.produce("jobs", 0, "new") // an idle fetch reports the log start late
	destination.awaitCommitted("workers", "jobs", 2)
	if node.Stop(); strings.Contains(node.Logged(), "unfinished jobs were deleted") {
		t.Error("the standby reports lost jobs, want none")
	}
}

// Kafka consumers can read the messages that only retention has passed, so they need the trim too.
func TestATrimIsCopiedEvenIfTheStandbysRetentionIsAhead(t *testing.T) {
	m := newMirror(startFixture(t), startFixture(t), Options{})
	m.mode = modeRun
	p := &partition{topic: &topic{}, start: 600, next: 900, jobsChecked: true}
	if got := m.trimOffset(p, &kmsg.FetchResponseTopicPartition{LogStartOffset: 500}); got != 500 {
		t.Fatalf("the standby is trimmed to offset %d, want 500", got)
	}
}
