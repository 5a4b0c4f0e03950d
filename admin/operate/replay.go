package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A replay sends its messages in rounds. Each round is one transaction, which also marks them as replayed.
const (
	replayRoundMax      = 500
	replayRoundBytesMax = 2 << 20
	// replayRoundsPerSecond makes the rounds of a replay with a rate small enough to be even.
	replayRoundsPerSecond = 10
)

// ReplayOptions selects the dead-lettered messages to replay and their destination.
type ReplayOptions struct {
	Topic   string
	To      string // if empty, the topic in which each message failed
	Filters []DeadLetterFilter
	Rate    int // maximum records per second; 0 is unlimited
	Execute bool
	Timeout time.Duration // per step

	// AllGroups delivers each message to every queue group, not only to the one in which it failed.
	// To implies it.
	AllGroups bool
	// Again also selects the messages that are replayed or discarded.
	Again bool
	// Discard marks the messages as discarded instead of sending them.
	Discard bool

	// PassedOver is called for messages that are corrupt or have been deleted. It may be nil.
	PassedOver func(error)

	guard *retryGuard // may be nil
}

// Replayed is what a replay has done, or would do.
type Replayed struct {
	Topic    string         `json:"topic"`
	Group    string         `json:"group"`
	Before   int64          `json:"before" doc:"Messages skipped because they were already replayed."`
	Records  int64          `json:"records"`
	Targets  []ReplayTarget `json:"targets"`
	Filtered int64          `json:"filtered"` // messages excluded by the filters
	Foreign  int64          `json:"foreign"`  // records that are not dead-lettered messages
	Executed bool           `json:"executed"`

	Singles   int64 `json:"singles,omitempty" deprecated:"true" doc:"Never set. The field before includes these messages."`
	Repeats   int64 `json:"repeats,omitempty" doc:"With again, how many of these messages were already replayed. Their jobs run again."`
	Discarded int64 `json:"discarded,omitempty" doc:"Messages skipped because they were discarded."`
	Blocked   int64 `json:"blocked,omitempty" doc:"Messages that stay waiting because their topic or queue group cannot take them. The replay sends the others, and then fails."`

	Rejected   []ReplayTarget `json:"refused,omitempty" doc:"Messages whose original topic does not use this dead-letter topic. They count as blocked."`
	Incomplete string         `json:"incomplete,omitempty" doc:"Why some groups may be missing from targets."`
}

// Replay is one pass over a dead-letter topic.
type Replay struct {
	options      ReplayOptions
	client       *pulsemq.Client
	states       []*DeadLetterStates
	topics       map[string]int // partition counts of all topics
	destinations map[string]*destination
	ownedBy      map[string]bool // by queue group; see usedBy
	done         Replayed
	blockedBy    error // the first reason

	deadLetters int64        // total messages to process
	passed      atomic.Int64 // messages processed
	begun       time.Time

	round      map[int64]*pulsemq.Message // by offset; the messages are nil if they are to be discarded
	roundBytes int
}

// NewReplay prepares a replay of the messages that are in the topic now.
func NewReplay(ctx context.Context, client *pulsemq.Client, o ReplayOptions) (*Replay, error) {
	if o.To == o.Topic {
		return nil, Inputf("cannot replay dead-letter topic %s into itself", o.To)
	}
	r := &Replay{options: o, client: client, topics: map[string]int{}, destinations: map[string]*destination{},
		round: map[int64]*pulsemq.Message{}, done: Replayed{Topic: o.Topic, Group: replayGroup(o.Topic, o.To, o.Filters),
			Targets: []ReplayTarget{}, Executed: o.Execute}}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	topics, err := client.Admin().ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		r.topics[topic.Name] = len(topic.Partitions)
	}
	if err := r.readStates(ctx); err != nil {
		return nil, err
	}
	if _, known := r.topics[o.To]; !known && o.To != "" {
		return nil, pulsemq.ErrUnknownTopic.Errorf("the target topic %q does not exist", o.To)
	}
	for _, s := range r.states {
		if o.Again {
			r.deadLetters += s.end - s.start
			continue
		}
		r.deadLetters += s.count(pulsemq.DeadLetterWaiting)
		r.done.Before += s.count(pulsemq.DeadLetterReplayed)
		r.done.Discarded += s.count(pulsemq.DeadLetterDiscarded)
	}
	return r, nil
}

// readStates reads the states of all messages, or of the one that a filter selects by its position.
func (r *Replay) readStates(ctx context.Context) (err error) {
	topic := r.options.Topic
	for _, f := range r.options.Filters {
		partition, offset, ok := f.position()
		if !ok {
			continue
		}
		if count, known := r.topics[topic]; !known || int64(partition) < int64(count) {
			if r.states, err = ReadDeadLetterStates(ctx, r.client.Admin(), topic, int64(partition)); err != nil {
				return err
			}
		}
		if r.states == nil || offset < r.states[0].start || offset >= r.states[0].end {
			return Inputf("topic %s has no message %d@%d", topic, partition, offset)
		}
		r.states[0].start, r.states[0].end = offset, offset+1
		return nil
	}
	r.states, err = ReadDeadLetterStates(ctx, r.client.Admin(), topic, AllPartitions)
	return err
}

// Group identifies the replay by its topic, destination and filters. Below feature level 9, the group with
// this name stores its progress.
func (r *Replay) Group() string { return r.done.Group }

// Progress returns the processed and total message counts. It may be called from any goroutine.
func (r *Replay) Progress() (passed, deadLetters int64) { return r.passed.Load(), r.deadLetters }

// Run sends the messages, or counts them in a dry run. It returns its progress even on error.
func (r *Replay) Run(ctx context.Context) (_ *Replayed, err error) {
	r.begun = time.Now()
	for i := 0; i < len(r.states) && err == nil; i++ {
		err = r.runPartition(ctx, r.states[i])
	}
	if err == nil && r.blockedBy != nil && r.options.Execute {
		err = fmt.Errorf("%d of the messages could not be replayed: %w", r.done.Blocked, r.blockedBy)
	}
	r.summarize(ctx)
	return &r.done, err
}

func (r *Replay) runPartition(ctx context.Context, s *DeadLetterStates) (err error) {
	size := replayRoundMax
	if r.options.Rate > 0 {
		size = min(size, max(1, r.options.Rate/replayRoundsPerSecond))
	}
	readErr := s.read(ctx, r.client, !r.options.Again, r.options.PassedOver, func(l *DeadLetter) bool {
		r.passed.Add(1)
		blocked := r.done.Blocked
		err = r.add(ctx, s, l)
		if r.done.Blocked > blocked && r.options.Execute && !s.canMark {
			return false // an offset cannot record progress past a message that is still waiting
		}
		if err == nil && (len(r.round) >= size || r.roundBytes >= replayRoundBytesMax) {
			err = r.finishRound(ctx, s)
		}
		return err == nil
	})
	if err = cmp.Or(err, readErr); err != nil {
		return err
	}
	return r.finishRound(ctx, s)
}

// add puts a message into the round, or counts why it is skipped.
func (r *Replay) add(ctx context.Context, s *DeadLetterStates, l *DeadLetter) error {
	o := &r.options
	matches := AllHold(o.Filters, l)
	if matches && l.State == pulsemq.DeadLetterWaiting && l.Offset < s.groups[r.done.Group] && l.Foreign == nil {
		l.State = pulsemq.DeadLetterReplayed // by this command, below feature level 9
	}
	switch {
	case l.State != pulsemq.DeadLetterWaiting && !o.Again:
		r.done.Before++
	case l.Foreign != nil && !o.Discard:
		r.done.Foreign++
	case !matches:
		r.done.Filtered++
	case o.Discard:
		r.round[l.Offset] = nil
	default:
		m, err := r.message(ctx, l)
		if m == nil {
			return err
		}
		if l.State == pulsemq.DeadLetterReplayed {
			r.done.Repeats++
		}
		r.round[l.Offset] = m
		r.roundBytes += recordBytes(l.Record)
	}
	return nil
}

// finishRound sends or discards the round's messages. Once it has begun, it ignores cancellation, so that the
// outcome is known.
func (r *Replay) finishRound(ctx context.Context, s *DeadLetterStates) (err error) {
	if len(r.round) == 0 {
		return nil
	}
	defer clear(r.round)
	r.roundBytes = 0
	o, offsets := &r.options, slices.Sorted(maps.Keys(r.round))
	if o.Execute {
		if err := r.pace(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.Timeout)
	defer cancel()
	switch {
	case o.Discard:
		return r.discard(ctx, s, offsets)
	case !o.Execute:
	case s.canMark:
		offsets, err = r.client.Admin().ReplayDeadLettersAs(ctx, o.Topic, s.partition, r.round, o.Again)
	default:
		err = r.sendAndCommit(ctx, s, offsets)
	}
	if err != nil {
		return err
	}
	r.done.Records += int64(len(offsets))
	r.done.Before += int64(len(r.round) - len(offsets)) // another replay was faster
	for _, offset := range offsets {
		r.destinations[r.round[offset].Topic].records++
	}
	return nil
}

func (r *Replay) discard(ctx context.Context, s *DeadLetterStates, offsets []int64) (err error) {
	n := int64(len(offsets))
	if r.options.Execute {
		var ranges []pulsemq.DeadLetterRange
		for _, offset := range offsets {
			ranges = append(ranges,
				pulsemq.DeadLetterRange{BaseOffset: offset, NextOffset: offset + 1, State: pulsemq.DeadLetterDiscarded})
		}
		n, err = r.client.Admin().MarkDeadLetters(ctx, s.topic, s.partition, ranges...)
	}
	r.done.Records += n
	return err
}

// sendAndCommit sends a round below feature level 9, and then commits its end as the offset of the replay's
// group. A replay that is killed in between sends the round again.
func (r *Replay) sendAndCommit(ctx context.Context, s *DeadLetterStates, offsets []int64) error {
	producer, err := r.client.NewProducer()
	if err != nil {
		return err
	}
	errs := make([]error, len(offsets))
	for i := 0; i < len(offsets) && err == nil; i++ {
		err = producer.SendAsync(ctx, r.round[offsets[i]], func(_ pulsemq.Result, err error) { errs[i] = err })
	}
	if err := errors.Join(err, producer.Close(ctx)); err != nil {
		return err
	}
	if err := cmp.Or(errs...); err != nil || r.options.Again {
		return err
	}
	next := map[uint32]int64{s.partition: offsets[len(offsets)-1] + 1}
	if err := r.client.Admin().SeekGroup(ctx, r.done.Group, s.topic, next, false); err != nil {
		return fmt.Errorf("save the replay's progress: %w", err)
	}
	return nil
}

// pace waits until the rate allows another round.
func (r *Replay) pace(ctx context.Context) error {
	if r.options.Rate > 0 {
		due := time.Duration(float64(r.done.Records) / float64(r.options.Rate) * float64(time.Second))
		select {
		case <-time.After(time.Until(r.begun.Add(due))):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
