package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// State is the state of a topic.
type State string

const (
	StateMirroring State = "mirroring"
	// StateStopped is a topic that needs an operator, in at least one partition.
	StateStopped State = "stopped"
	// StateSkipped is a topic whose name belongs to an ordinary topic at the destination.
	StateSkipped  State = "skipped"
	StatePromoted State = "promoted"
	// StateMissing is a topic that the destination does not have.
	StateMissing State = "missing"
	// StateExcluded is a missing topic that is left out because its name begins with __.
	StateExcluded State = "excluded"
	// StateUnreadable is a topic that could not be checked, or a pattern whose topics the source may hide.
	StateUnreadable State = "unreadable"
)

// Totals counts what a Mirror has done since it started.
type Totals struct {
	Messages, Bytes int64
	// Missed counts the offsets that the source deleted before they were copied.
	Missed int64
	// WatermarksAt is when the source last reported all high watermarks.
	WatermarksAt time.Time
	// OffsetsAt is when the newest safe offsets that were copied for all groups had been read.
	OffsetsAt time.Time
}

// TopicStatus describes one topic.
type TopicStatus struct {
	Topic      string            `json:"topic"`
	State      State             `json:"state"`
	Lag        int64             `json:"lag"` // in offsets, over all partitions
	Problem    string            `json:"problem,omitempty"`
	Partitions []PartitionStatus `json:"partitions"`
	// HeldSelection has the patterns of the groups that the topic holds until its promotion.
	HeldSelection string `json:"held_selection,omitempty"`
}

// PartitionStatus describes one partition of a mirror.
type PartitionStatus struct {
	Partition      int32  `json:"partition"`
	SourceEnd      int64  `json:"source_end"` // -1 if unknown
	DestinationEnd int64  `json:"destination_end"`
	Lag            int64  `json:"lag"`
	Stopped        bool   `json:"stopped"`
	Problem        string `json:"problem,omitempty"`
}

// Status returns the topics in name order, and the totals. Any goroutine may call it at any time.
func (m *Mirror) Status() ([]TopicStatus, Totals) {
	topics := m.sortedTopics()
	m.mu.Lock()
	defer m.mu.Unlock()
	statuses := make([]TopicStatus, 0, len(topics))
	for _, pattern := range m.hidden.topics {
		if m.topics[pattern] != nil {
			continue // it has stopped
		}
		statuses = append(statuses, TopicStatus{Topic: pattern, State: StateUnreadable,
			Problem: errorText(hiddenTopicsError(pattern)), Partitions: []PartitionStatus{}})
	}
	for _, t := range topics {
		s := t.status()
		if problem, stopped := strings.CutPrefix(t.stored.problem, stoppedPrefix); m.mode == modeInspect &&
			!(stopped && s.State == StatePromoted) { // a mirror may have missed the promotion
			if s.Problem = cmp.Or(s.Problem, problem); stopped && s.State == StateMirroring {
				s.State, s.Problem = StateStopped, problem
			} else if s.State == StateMirroring {
				s.Problem = cmp.Or(s.Problem, t.stored.staleness())
			}
		}
		if text := t.divergence(); text != "" && s.Problem == "" {
			s.Problem = text
		} else if !strings.Contains(s.Problem, text) {
			s.Problem += "; " + text
		}
		statuses = append(statuses, s)
	}
	return statuses, m.totals
}

// status describes what this process has found out about a topic. The caller holds Mirror.mu.
func (t *topic) status() TopicStatus {
	s := TopicStatus{Topic: t.name, State: t.state, Problem: errorText(t.problem), Partitions: []PartitionStatus{}}
	if t.state == StateMirroring || t.state == StateStopped {
		s.HeldSelection = t.stored.heldSelection
	}
	for _, p := range t.partitions {
		ps := PartitionStatus{Partition: p.key.number, SourceEnd: p.watermark, DestinationEnd: p.next,
			Lag: max(0, p.watermark-p.next), Stopped: p.stopped, Problem: errorText(p.err)}
		if p.stopped && s.State != StateStopped || p.err != nil && s.Problem == "" {
			s.Problem = fmt.Sprintf("partition %d: %s", ps.Partition, ps.Problem)
		}
		if p.stopped {
			s.State = StateStopped
		}
		s.Lag, s.Partitions = s.Lag+ps.Lag, append(s.Partitions, ps)
	}
	s.Problem = cmp.Or(s.Problem, errorText(cmp.Or(t.exposed, t.skipped, t.gap, t.lateWrites, t.failure)))
	if s.State == StateMirroring {
		s.Problem = cmp.Or(s.Problem, errorText(t.ownScheduled), errorText(t.heldUp))
	}
	return s
}

var errorCleaner = strings.NewReplacer("pulsemq: ", "", "\n", "; ")

// errorText returns an error's text in one line and without the client library's prefix, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return errorCleaner.Replace(err.Error())
}

// Inspect compares the two clusters once, and changes nothing. It does not compare their messages, but
// includes what a running mirror has stored with the topics.
func (m *Mirror) Inspect(ctx context.Context) ([]TopicStatus, error) {
	if err := m.observe(ctx); err != nil {
		return nil, err
	}
	m.findLateWrites(ctx)
	statuses, _ := m.Status()
	m.addGroupsInUse(ctx, statuses)
	m.addNeverCopied(ctx, statuses)
	return statuses, nil
}

// observe reads the state of both clusters without fetching messages.
func (m *Mirror) observe(ctx context.Context) error {
	if err := m.findTopics(ctx); err != nil {
		return err
	}
	// The destination was read first, so it cannot be ahead unless the source has lost messages.
	_, err := m.readWatermarks(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		switch {
		case p.leader.broker < 0:
			p.err = errNoLeader
		case p.watermark < 0:
			p.err = err
		case p.watermark < p.next:
			p.stopped, p.err = true, truncated(p.key.topic, p.watermark, p.next)
		}
	}
	return ctx.Err()
}

// findTopics connects to the source, and finds the selected topics of both clusters.
func (m *Mirror) findTopics(ctx context.Context) error {
	if _, err := m.connect(ctx); err != nil {
		return err
	}
	if err := m.updateTopics(ctx, true); err != nil && !errors.As(err, &topicError{}) {
		return err
	}
	return m.addOrphans(ctx)
}

// addOrphans adds the destination's selected mirrors that the source does not list.
func (m *Mirror) addOrphans(ctx context.Context) error {
	topics, err := within(ctx, m, m.admin.ListTopics)
	if err != nil {
		return err
	}
	return inParallel(parallelMax, topics, func(t pulsemq.Topic) error {
		m.mu.Lock()
		known := m.topics[t.Name] != nil
		m.mu.Unlock()
		if known || !m.options.Topics.Has(t.Name) {
			return nil
		}
		ctx, cancel := m.request(ctx)
		defer cancel()
		d, err := m.admin.DescribeTopic(ctx, t.Name)
		switch {
		case errors.Is(err, pulsemq.ErrUnknownTopic), err == nil && isRestoring(&d):
			return nil
		case err == nil && stateOf(&d) == StateMirroring:
			m.replace(&topic{name: t.Name, state: StateStopped, problem: errDeleted, checked: checked{stored: storedIn(&d)}})
		case err == nil && stateOf(&d) == StatePromoted:
			m.replace(&topic{name: t.Name, state: StatePromoted, checked: checked{stored: storedIn(&d)}})
		}
		return err
	})
}
