package defaults

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// An effect is a read, and a regular expression that its output or error matches once a change is done. If the
// expression starts with "!", the read must succeed and must not match the rest.
type effect struct {
	read call
	want string
}

// effectWait allows for the changes that continue in the background, such as a replay or a move.
const effectWait = 20 * time.Second

func (s *scene) judgeEffect(e effect) {
	want, negated := strings.CutPrefix(string(s.expand(call(e.want))), "!")
	err := process.Poll(s.t.Context(), effectWait, func() error {
		r := s.send(s.as(admin), e.read)
		matches := regexp.MustCompile(want).MatchString(r.output)
		return process.Want(matches && !negated || !matches && negated && r.ok, "%s returns %.1000s", e.read, r.output)
	})
	if err != nil {
		s.t.Errorf("NOT DONE: the call succeeded, but the result doesn't match %#q: %v", e.want, err)
	}
}

// read returns the IDs of the messages that a user can read in a topic.
func (s *scene) read(user, topic string) (ids []string, _ error) {
	ctx := processtest.Context(s.t)
	consumer, err := s.site.clients[user].NewConsumer(pulsemq.ConsumerStopAtStableOffset(), pulsemq.ConsumerFetchWait(time.Millisecond))
	processtest.Must(s.t, err)
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()); err != nil {
		return nil, err
	}
	for record, err := range consumer.Records(ctx) {
		if err != nil {
			return ids, err
		}
		ids = append(ids, idOf(record.Value))
	}
	return ids, nil
}

// judgeLosses checks every message, except for those in the states that the change has explicitly deleted.
func (s *scene) judgeLosses(deleted []string) {
	if slices.Equal(deleted, everything) {
		return
	}
	for _, t := range s.topics {
		kept := slices.DeleteFunc(slices.Clone(t.messages), func(m message) bool { return slices.Contains(deleted, m.state) })
		stored, err := s.read(admin, t.name)
		processtest.Must(s.t, err)
		if t.kind == kindDelayed {
			scheduled, err := s.admin.DescribeScheduled(s.t.Context(), t.name, 100, nil)
			processtest.Must(s.t, err)
			for _, m := range scheduled.Messages {
				stored = append(stored, idOf(m.Value))
			}
		}
		s.expectAll("are no longer stored", kept, stored)
		unfinished := slices.DeleteFunc(kept, func(m message) bool { return m.state == finished })
		switch t.kind {
		case kindStream:
			offsets, err := s.admin.GroupOffsetsIn(s.t.Context(), t.name, t.name)
			processtest.Must(s.t, err)
			if len(unfinished) > 0 && len(offsets) > 0 && offsets[0].Committed > 1 {
				s.t.Errorf("LOST: the group %s has skipped to offset %d", t.name, offsets[0].Committed)
			}
		case kindQueue, kindOrdered:
			s.expectAll("are neither delivered nor dead-lettered", unfinished, s.recoverJobs(t, unfinished))
		}
	}
}

// recoverJobs returns the IDs of the jobs that a worker gets, or that an operator can still replay or requeue.
func (s *scene) recoverJobs(t *topic, want []message) []string {
	s.must("Admin.ResumeQueue %q", t.name)
	s.must("Admin.RetryNow %q, %q, 0, 0, 1000", t.name, t.name)
	ids := slices.Concat(s.drain(t), s.waitingDeadLetters(t))
	if len(missingFrom(ids, want)) > 0 {
		s.must("Admin.RetryNow %q, %q, 0, 0, 1000", t.name, t.name) // a play's lease may have expired during the drain
		s.must("Admin.RequeueDead %q, %q, 0, 0, 1000", t.name, t.name)
		ids = append(ids, s.drain(t)...)
	}
	return ids
}

func missingFrom(ids []string, want []message) (missing []string) {
	for _, m := range want {
		if !slices.Contains(ids, m.id) {
			missing = append(missing, m.id)
		}
	}
	return missing
}

func (s *scene) expectAll(problem string, want []message, got []string) {
	if missing := missingFrom(got, want); len(missing) > 0 {
		s.t.Errorf("LOST: %d of %d messages %s, such as %s", len(missing), len(want), problem, missing[0])
	}
}

// waitingDeadLetters returns the IDs of a queue's dead letters that can still be replayed.
func (s *scene) waitingDeadLetters(t *topic) (ids []string) {
	name := t.name + ".dead"
	stored, err := s.read(admin, name)
	if errors.Is(err, pulsemq.ErrUnknownTopic) {
		return nil
	}
	processtest.Must(s.t, err)
	letters, err := s.admin.DescribeDeadLetters(s.t.Context(), name, 0)
	processtest.Must(s.t, err)
	for i, id := range stored {
		if letters.State(letters.LogStartOffset+int64(i)) == pulsemq.DeadLetterWaiting {
			ids = append(ids, id)
		}
	}
	return ids
}

// queueState returns the sums of a queue group's job counts.
func (s *scene) queueState(t *topic) (sum pulsemq.QueuePartition) {
	partitions, err := s.admin.DescribeQueueIn(s.t.Context(), t.name, t.name)
	processtest.Must(s.t, err)
	for _, p := range partitions {
		processtest.Must(s.t, p.Err)
		sum.Ready, sum.KeyWaiting = sum.Ready+p.Ready, sum.KeyWaiting+p.KeyWaiting
		sum.Leased, sum.Dying = sum.Leased+p.Leased, sum.Dying+p.Dying
	}
	if d, err := s.admin.DescribeTopic(s.t.Context(), t.name); err != nil || len(d.Partitions) > len(partitions) {
		processtest.Must(s.t, err)
		sum.Ready++ // the group has not started in a new partition
	}
	return sum
}

// drain runs all jobs that the group can still get, and returns their IDs. The worker settles nothing until the
// broker has no more to deliver, so a job that can overtake an earlier one with its key does so.
func (s *scene) drain(t *topic) (delivered []string) {
	ctx := processtest.Context(s.t)
	worker, err := s.site.clients[admin].NewQueueConsumer(t.name, pulsemq.QueueTopics(t.name), pulsemq.QueuePrefetch(100))
	processtest.Must(s.t, err)
	defer worker.Close(ctx)
	var settled []string
	for held := map[string]*pulsemq.QueueMessage{}; ; {
		wait, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		job, err := worker.Poll(wait)
		cancel()
		if err == nil {
			held[idOf(job.Value)] = job
			s.judgeOrder(t, idOf(job.Value), settled)
			continue
		}
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			s.t.Fatalf("the queue %s doesn't drain: %v; it has %+v", t.name, err, s.queueState(t))
		}
		state := s.queueState(t)
		if state.Ready > state.KeyWaiting || state.Leased > uint64(len(held)) || state.Dying > 0 {
			continue
		}
		if len(held) == 0 && state.Ready == 0 {
			return settled
		}
		for id, job := range held {
			if strings.HasSuffix(id, poison) {
				processtest.Must(s.t, job.Reject("it is invalid").Wait(ctx))
			} else {
				processtest.Must(s.t, job.Ack().Wait(ctx))
			}
		}
		settled = slices.AppendSeq(settled, maps.Keys(held))
		clear(held)
	}
}

// judgeOrder checks that a job of an ordered queue arrives after the earlier ones with its key have been settled.
func (s *scene) judgeOrder(t *topic, id string, settled []string) {
	at := slices.IndexFunc(t.messages, func(m message) bool { return m.id == id })
	if t.kind != kindOrdered || at < 0 {
		return
	}
	for _, earlier := range t.messages[:at] {
		if earlier.key == t.messages[at].key && !slices.Contains(settled, earlier.id) {
			s.t.Errorf("REORDERED: %s was delivered before %s had finished", id, earlier.id)
		}
	}
}

// judgeLeaks lets the limited users read all topics of the scene. An administrator may give its messages away by
// copying them to a topic that the manager can read, but no deny ends unless its ACL is deleted.
func (s *scene) judgeLeaks(actor string) {
	topics, err := s.admin.ListTopics(s.t.Context())
	processtest.Must(s.t, err)
	for _, user := range limitedUsers {
		for _, t := range topics {
			if !strings.Contains(t.Name, s.prefix) || actor == admin && user == manager && strings.HasPrefix(t.Name, "scratch-") {
				continue
			}
			ids, err := s.read(user, t.Name)
			if err != nil && !errors.Is(err, pulsemq.ErrNotAllowed) {
				s.t.Fatalf("%s reads %s: %v", user, t.Name, err)
			}
			if i := slices.IndexFunc(ids, revealsMessage); i >= 0 {
				s.t.Errorf("LEAKED: %s can read %s in %s", user, ids[i], t.Name)
			}
		}
	}
}
