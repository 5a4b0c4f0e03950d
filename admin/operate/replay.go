package operate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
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
	// Force sends messages even if retention or compaction may then delete others.
	Force bool
	// Discard marks the messages as discarded instead of sending them.
	Discard bool

	// PassedOver is called for messages that are corrupt or have been deleted. It may be nil.
	PassedOver func(error)
	// Sent is called after each round of messages. It may be nil.
	Sent func()

	noWait bool // a full queue blocks messages at once, even if it has workers
	// mustCheckKeys blocks messages for a compacted topic that the caller can't read. A plain replay needs only the
	// produce permission.
	mustCheckKeys bool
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

	Repeats   int64 `json:"repeats,omitempty" doc:"With again, how many of these messages were already replayed. Their jobs run again."`
	Discarded int64 `json:"discarded,omitempty" doc:"Messages skipped because they were discarded."`
	Blocked   int64 `json:"blocked,omitempty" doc:"Messages that stay waiting because their topic or queue group cannot take them. The replay sends the others, and then fails."`

	Rejected   []ReplayTarget `json:"refused,omitempty" doc:"Messages whose original topic does not use this dead-letter topic. They count as blocked."`
	Incomplete string         `json:"incomplete,omitempty" doc:"Why some groups may be missing from targets."`
	Problem    string         `json:"problem,omitempty" doc:"Why a message is blocked, if it would make retention or compaction delete other messages. Dry runs only."`
	Unchecked  string         `json:"unchecked,omitempty" doc:"Why the dry run is incomplete, so that the replay may block more messages."`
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
	denied       bool  // blockedBy is a missing permission

	deadLetters int64        // total messages to process
	passed      atomic.Int64 // messages processed
	begun       time.Time

	round         []roundLetter // in offset order
	roundBytes    int64
	roundBytesMax int64

	keys         map[uint64]bool // the hashes of the keys that are looked for in compacted topics
	checks       int             // counts the calls of admit
	keysDeadline time.Time       // when a dry run stops checking keys; zero if it never does
}

// roundLetter is a dead letter that is about to be sent or discarded.
type roundLetter struct {
	offset  int64            // in the dead-letter topic
	message *pulsemq.Message // nil if it is to be discarded
	job     JobRef           // where it failed
	repeat  bool             // it has been replayed before
}

// NewReplay prepares a replay of the messages that are in the topic now.
func NewReplay(ctx context.Context, client *pulsemq.Client, o ReplayOptions) (*Replay, error) {
	if o.To == o.Topic {
		return nil, Inputf("cannot replay dead-letter topic %s into itself", o.To)
	}
	r := &Replay{options: o, client: client, topics: map[string]int{}, destinations: map[string]*destination{},
		roundBytesMax: replayRoundBytesMax, done: Replayed{Topic: o.Topic, Group: replayGroup(o.Topic, o.To, o.Filters),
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

// Group identifies the replay by its topic, destination and filters.
func (r *Replay) Group() string { return r.done.Group }

// Progress returns the processed and total message counts. It may be called from any goroutine.
func (r *Replay) Progress() (passed, deadLetters int64) { return r.passed.Load(), r.deadLetters }

// Run sends the messages, or counts them in a dry run. It returns its progress even on error.
func (r *Replay) Run(ctx context.Context) (_ *Replayed, err error) {
	r.begun = time.Now()
	if deadline, has := ctx.Deadline(); has && !r.options.Execute {
		r.keysDeadline = r.begun.Add(deadline.Sub(r.begun) / 3)
	}
	for i := 0; i < len(r.states) && err == nil; i++ {
		err = r.runPartition(ctx, r.states[i])
	}
	if err == nil && r.blockedBy != nil && r.options.Execute {
		err = fmt.Errorf("%d of the messages could not be replayed: %w", r.done.Blocked, r.blockedBy)
		if r.denied {
			err = pulsemq.ErrNotAllowed.Errorf("%v", err)
		}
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
		err = r.add(ctx, s, l)
		if err == nil && (len(r.round) >= size || r.roundBytes >= r.roundBytesMax) {
			err = r.finishRound(ctx, s)
		}
		return err == nil
	})
	if err = cmp.Or(err, readErr); err != nil {
		return err
	}
	return r.finishRound(ctx, s)
}

// block counts a dead letter that its destination can't take, and returns the reason as an error.
func (r *Replay) block(destination string, partition uint32, offset int64, why string) error {
	err := fmt.Errorf("the message at offset %d of partition %d %s", offset, partition, why)
	r.done.Blocked++
	r.destinations[destination].blocked++
	r.blockedBy = cmp.Or(r.blockedBy, err)
	return err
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
		r.round = append(r.round, roundLetter{offset: l.Offset})
	default:
		m, err := r.message(ctx, l)
		if m == nil {
			return err
		}
		p := &l.Provenance
		r.round = append(r.round, roundLetter{l.Offset, m, JobRef{p.Topic, p.Partition, p.Offset}, l.State == pulsemq.DeadLetterReplayed})
		r.roundBytes += int64(recordBytes(l.Record))
	}
	return nil
}

// finishRound sends or discards the round's messages. It splits the round if a destination is short of room.
func (r *Replay) finishRound(ctx context.Context, s *DeadLetterStates) (err error) {
	rest := r.round
	if r.round, r.roundBytes = nil, 0; len(rest) > 0 && r.options.Execute {
		err = r.pace(ctx)
	}
	for err == nil && len(rest) > 0 {
		letters := rest
		if rest = nil; !r.options.Discard {
			letters, rest, err = r.admit(ctx, s, letters)
		}
		if len(letters) > 0 {
			err = r.send(ctx, s, letters)
		}
	}
	return err
}

// apply sends or discards some letters. It ignores cancellation, so that the outcome is known.
func (r *Replay) apply(ctx context.Context, s *DeadLetterStates, letters []roundLetter) (err error) {
	messages, repeats := map[int64]*pulsemq.Message{}, int64(0)
	for _, l := range letters {
		if messages[l.offset] = l.message; l.repeat {
			repeats++
		}
	}
	o, offsets := &r.options, slices.Sorted(maps.Keys(messages))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.Timeout)
	defer cancel()
	if o.Discard {
		return r.discard(ctx, s, offsets)
	}
	if o.Execute {
		offsets, err = r.client.Admin().ReplayDeadLettersWith(ctx, o.Topic, s.partition, messages,
			pulsemq.ReplayOptions{Again: o.Again, Force: o.Force, KeysFrom: r.keysCheckedUntil})
		if err != nil {
			return err
		}
	}
	r.done.Records += int64(len(offsets))
	r.done.Repeats += repeats
	r.done.Before += int64(len(letters) - len(offsets)) // another replay was faster
	for _, offset := range offsets {
		r.destinations[messages[offset].Topic].records++
	}
	if o.Sent != nil {
		o.Sent()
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

// pace waits until the rate allows another round.
func (r *Replay) pace(ctx context.Context) error {
	if r.options.Rate > 0 {
		due := time.Duration(float64(r.done.Records) / float64(r.options.Rate) * float64(time.Second))
		core.Sleep(ctx, time.Until(r.begun.Add(due)))
	}
	return ctx.Err()
}
