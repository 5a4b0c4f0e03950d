package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// From PulseMQ, a mirror also copies the states of jobs and dead letters, and the scheduled messages (ADR 25).
// Whatever adds work is copied at once. Whatever ends work is part of a checkpoint, and is written only once
// that is safe, because the work may continue in a message that has not been copied yet.

// standby is what a Mirror remembers about the source's queues.
type standby struct {
	checked          bool            // all partitions have been checked for dead letters; only the rounds use it
	deadLetterTopics map[string]bool // guarded by Mirror.mu
}

// stateReader reads the queue states for one checkpoint.
type stateReader struct {
	*Mirror
	checkpoint *checkpoint
	hung       sync.Map // the errors of the brokers that can't be reached, so that each costs only one timeout
}

// readStates adds the queue states to a checkpoint that has its groups, but no watermarks yet. If it returns an
// error, the checkpoint can't become safe.
func (m *Mirror) readStates(ctx context.Context, c *checkpoint) error {
	topics := m.sortedTopics()
	m.mu.Lock()
	topics = slices.DeleteFunc(topics, func(t *topic) bool { return t.state != StateMirroring })
	m.mu.Unlock()
	if len(topics) == 0 || !m.source.isPulseMQ.Load() {
		return nil
	}
	all := !m.standby.checked
	if all {
		m.checkStandby(topics)
	}
	// A job that is finished may have scheduled a message, so the jobs are read first.
	r := &stateReader{Mirror: m, checkpoint: c}
	r.readJobs(ctx)
	err := cmp.Or(r.readDeadLetters(ctx, topics, all), r.copyScheduled(ctx, topics))
	return cmp.Or(err, m.updateTopics(ctx, false)) // or written to a topic that is new
}

// checkStandby forgets what has been copied, so that the next checkpoint is compared with the destination.
func (m *Mirror) checkStandby(topics []*topic) {
	m.standby.checked = true
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range topics {
		t.scheduled.written, t.scheduled.cleared = nil, false
		for _, p := range t.partitions {
			maps.DeleteFunc(p.archives, func(group string, _ *archives) bool { return p.jobs[group] == nil })
			p.jobs, p.deadLetters = nil, nil
		}
	}
}

// locate returns where a partition is at the source.
func (m *Mirror) locate(p *partition) location {
	m.mu.Lock()
	defer m.mu.Unlock()
	return location{p.topic.sourceID, uint32(p.key.number), p.leader.broker}
}

// atSource returns a partition of the source.
func (r *stateReader) atSource(at location) jobstate.Partition {
	call := func(ctx context.Context, request func(pulsemq.TopicID) proto.Message, response proto.Message) error {
		switch failure, hung := r.hung.Load(at.broker); {
		case at.broker < 0:
			return errNoLeader
		case hung:
			return failure.(error)
		}
		ctx, cancel := r.request(ctx)
		defer cancel()
		err := r.source.export(ctx, at.broker, request(at.id), response)
		if _, rejected := proto.CodeOf(err); err != nil && !rejected {
			r.hung.Store(at.broker, err)
		}
		return err
	}
	return jobstate.Partition{Number: at.number, Call: call}
}

func (m *Mirror) atDestination(key partitionKey) jobstate.Partition {
	return jobstate.Native(m.admin, key.topic, uint32(key.number), m.options.Timeout)
}

// writeStates writes the parts of a safe checkpoint that belong to no group.
func (m *Mirror) writeStates(ctx context.Context, c *checkpoint, confirm confirmer) error {
	return cmp.Or(
		inParallel(parallelGroupsMax, slices.Collect(maps.Keys(c.deadLetters)), func(p *partition) error {
			return m.writeDeadLetters(ctx, p, c.deadLetters[p], confirm)
		}),
		inParallel(parallelGroupsMax, slices.Collect(maps.Keys(c.scheduled)), func(t *topic) error {
			return m.writeScheduled(ctx, t, c.scheduled[t])
		}))
}

// isMirroring reports whether a topic has been neither promoted nor replaced.
func (m *Mirror) isMirroring(t *topic) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return t.state == StateMirroring
}
