package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin/alert"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// ReplayRoundMax limits the messages sent between progress commits, and therefore the
	// duplicates after a replay is killed.
	ReplayRoundMax = 500
	// replayRoundTime is the longest that sent messages wait for a progress commit.
	replayRoundTime = time.Second
	// replayTopicBytesMax limits the topic name within a replay's group name, whose length is
	// limited.
	replayTopicBytesMax = 150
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

	// PassedOver is called for messages that are corrupt or have been deleted. It may be nil.
	PassedOver func(error)
}

// replayGroup returns the name of the group that stores a replay's progress. The name is derived
// from the parameters that identify the replay.
func replayGroup(topic, to string, filters []DeadLetterFilter) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q", topic, to)
	sorted := slices.Clone(filters)
	slices.SortFunc(sorted, func(a, b DeadLetterFilter) int {
		return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.value, b.value))
	})
	for _, filter := range sorted {
		fmt.Fprintf(h, " %q=%q", filter.name, filter.value)
	}
	return fmt.Sprintf("%s%.*s.%016x", alert.ReplayGroupPrefix, replayTopicBytesMax, topic,
		h.Sum64())
}

// Replayed is what a replay has done, or would do.
type Replayed struct {
	Topic    string         `json:"topic"`
	Group    string         `json:"group"`
	Before   int64          `json:"before"` // messages covered by earlier runs of this replay
	Records  int64          `json:"records"`
	Targets  []ReplayTarget `json:"targets"`
	Filtered int64          `json:"filtered"` // messages excluded by the filters
	Foreign  int64          `json:"foreign"`  // records that are not dead-lettered messages
	Executed bool           `json:"executed"`

	Singles int64 `json:"singles,omitempty" doc:"Messages skipped because they were already replayed individually."`
	Repeats int64 `json:"repeats,omitempty" doc:"How many of these messages another replay has already sent. Their jobs run again."`

	Rejected   []ReplayTarget `json:"refused,omitempty" doc:"Messages whose original topic does not use this dead-letter topic. A replay stops with an error at the first of them. Dry runs only."`
	Incomplete string         `json:"incomplete,omitempty" doc:"Why some groups may be missing from targets."`
}

// Replay is one pass over a dead-letter topic.
type Replay struct {
	options  ReplayOptions
	consumer *pulsemq.Consumer
	client   *pulsemq.Client
	producer *pulsemq.Producer // nil in a dry run
	topics   map[string]int    // partition counts of all topics
	done     Replayed

	destinations map[string]*destination
	earlier      *topicReplays       // the other replays of the topic; empty if they cannot be read
	unlisted     bool                // listing groups failed, so earlier lacks filtered replays
	only         *deadLetterPosition // the message that a filter names, if one does

	deadLetters int64        // total messages to process
	passed      atomic.Int64 // messages processed
	begun       time.Time
	round       int              // messages sent since the last commit
	committed   time.Time        // time of the last commit
	positions   map[uint32]int64 // to be committed
	failed      chan error       // first error of a record that was not stored
	broken      bool             // a send in this round failed or has an unknown result
}

// NewReplay prepares a replay that resumes where the same replay last stopped. It must be closed.
func NewReplay(ctx context.Context, client *pulsemq.Client, o ReplayOptions) (*Replay, error) {
	if o.To == o.Topic {
		return nil, Inputf("cannot replay dead-letter topic %s into itself", o.To)
	}
	consumer, err := client.NewConsumer(pulsemq.ConsumerStopAtEnd(),
		pulsemq.ConsumerSkipCorrupt(true), pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest),
		pulsemq.ConsumerBufferBytes(4<<20))
	if err != nil {
		return nil, err
	}
	r := &Replay{options: o, client: client, consumer: consumer, topics: map[string]int{},
		destinations: map[string]*destination{}, begun: time.Now(), committed: time.Now(),
		positions: map[uint32]int64{}, failed: make(chan error, 1),
		done: Replayed{Topic: o.Topic, Group: replayGroup(o.Topic, o.To, o.Filters),
			Targets: []ReplayTarget{}, Executed: o.Execute}}
	if err = r.assign(ctx); err == nil {
		err = r.findEarlier(ctx, min(readersTime, o.Timeout))
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Group returns the name of the group that stores the replay's progress.
func (r *Replay) Group() string { return r.done.Group }

// Progress returns the processed and total message counts. It may be called from any goroutine.
func (r *Replay) Progress() (passed, deadLetters int64) { return r.passed.Load(), r.deadLetters }

// Run sends the messages, or counts them in a dry run. It returns its progress even on error.
func (r *Replay) Run(ctx context.Context) (done *Replayed, err error) {
	if !r.options.Execute {
		err = r.read(ctx)
		r.done.Records = int64(r.round)
	} else if r.producer, err = r.client.NewProducer(); err == nil {
		err = r.end(ctx, r.read(ctx))
	}
	r.summarize(ctx)
	return &r.done, err
}

// Close releases the replay's consumer.
func (r *Replay) Close() { r.consumer.Close() }

// assign starts each partition where the same replay last stopped.
func (r *Replay) assign(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	admin := r.client.Admin()
	for topic, err := range admin.Topics(ctx) {
		if err != nil {
			return err
		}
		r.topics[topic.Name] = len(topic.Partitions)
	}
	var needed []uint32 // all partitions, unless a filter selects one message
	for _, f := range r.options.Filters {
		if partition, offset, ok := f.position(); ok {
			r.only, needed = &deadLetterPosition{partition, offset}, []uint32{partition}
			break
		}
	}
	d, err := admin.AwaitLeaders(ctx, r.options.Topic, needed...)
	if err != nil {
		return err
	}
	if _, known := r.topics[r.options.To]; !known && r.options.To != "" {
		return pulsemq.ErrUnknownTopic.Errorf("the target topic %q does not exist", r.options.To)
	}
	before := map[uint32]int64{}
	offsets, err := admin.GroupOffsetsIn(ctx, r.done.Group, r.options.Topic)
	if err != nil {
		return err
	}
	for _, o := range offsets {
		if o.TopicID == d.ID && o.Committed >= 0 {
			before[o.Partition] = o.Committed
		}
	}
	if r.only != nil {
		return r.assignOnly(ctx, d.Partitions, before[r.only.partition])
	}
	for _, p := range d.Partitions {
		from := min(max(before[p.Number], p.LogStartOffset), p.HighWatermark)
		r.done.Before += from - p.LogStartOffset
		r.deadLetters += p.HighWatermark - from
		if err := r.consumer.AssignPartition(ctx, r.options.Topic, p.Number,
			pulsemq.StartOffset(from)); err != nil {
			return err
		}
	}
	return nil
}

// findEarlier reads the progress of the topic's other replays. Listing their groups needs every
// group coordinator, so the replay continues without the list if it does not arrive within wait.
func (r *Replay) findEarlier(ctx context.Context, wait time.Duration) error {
	admin := r.client.Admin()
	short, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	groups, err := listReplayGroups(short, admin)
	if r.unlisted = err != nil; r.unlisted {
		groups = &replayGroups{targets: []string{""}}
	}
	ctx, cancel = context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	if r.earlier, err = groups.of(ctx, admin, r.options.Topic); errors.Is(err, pulsemq.ErrNotAllowed) {
		r.earlier, err = &topicReplays{}, nil
	}
	return err
}

// replayedAlone reports whether a message is to be skipped because it was replayed on its own.
// Without the list of groups, it asks the message's partition, which stores that replay's progress.
func (r *Replay) replayedAlone(ctx context.Context, l *DeadLetter) (bool, error) {
	if r.options.To != "" || r.options.AllGroups {
		return false, nil
	}
	if !r.unlisted {
		return r.earlier.singles[deadLetterPosition{l.Partition, l.Offset}], nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	group := replayGroup(r.options.Topic, "", []DeadLetterFilter{positionFilter(l.Partition, l.Offset)})
	positions, err := positionsOf(ctx, r.client.Admin(), group, r.options.Topic)
	if errors.Is(err, pulsemq.ErrNotAllowed) {
		return false, nil
	}
	return positions[l.Partition] == l.Offset+1, err
}

// assignOnly starts at the one message to replay, unless the saved progress is past it.
func (r *Replay) assignOnly(ctx context.Context, partitions []pulsemq.PartitionDescription,
	progress int64) error {
	m := r.only
	if !m.retainedIn(partitions) || m.offset >= partitions[m.partition].HighWatermark {
		return Inputf("topic %s has no message %d@%d", r.options.Topic, m.partition, m.offset)
	}
	if progress > m.offset {
		r.done.Before = 1
		return nil
	}
	r.deadLetters = 1
	return r.consumer.AssignPartition(ctx, r.options.Topic, m.partition,
		pulsemq.StartOffset(m.offset))
}

// read processes the dead-lettered messages up to the end offsets.
func (r *Replay) read(ctx context.Context) error {
	if r.only != nil && r.deadLetters == 0 {
		return nil
	}
	for {
		records, err := r.consumer.Poll(ctx)
		if errors.Is(err, pulsemq.ErrEndOfLog) {
			return nil
		}
		if passedOver(err) {
			if r.options.PassedOver != nil {
				r.options.PassedOver(err)
			}
			continue
		}
		if err != nil {
			return err
		}
		for i := range records {
			if err := r.one(ctx, &records[i]); err != nil || r.only != nil {
				return err
			}
		}
	}
}

// one sends a single message, or counts it in a dry run.
func (r *Replay) one(ctx context.Context, record *pulsemq.Record) error {
	r.passed.Add(1)
	l := NewDeadLetter(record)
	switch {
	case l.Foreign != nil:
		r.done.Foreign++
	case !AllHold(r.options.Filters, &l):
		r.done.Filtered++
	default:
		alone, err := r.replayedAlone(ctx, &l)
		if alone {
			r.done.Singles++
		} else if err == nil {
			err = r.send(ctx, &l)
		}
		if err != nil {
			return err
		}
	}
	if !r.options.Execute {
		return nil
	}
	r.positions[record.Partition] = record.Offset + 1
	if r.round < ReplayRoundMax && time.Since(r.committed) < replayRoundTime {
		return nil
	}
	return r.commit(ctx)
}

func (r *Replay) send(ctx context.Context, l *DeadLetter) error {
	m := pulsemq.Message{Topic: cmp.Or(r.options.To, l.Provenance.Topic), Key: l.Key,
		Value:   l.Value,
		Headers: l.own(), Timestamp: time.UnixMilli(l.Provenance.Timestamp),
		Priority: min(l.Priority(), proto.PriorityMax)}
	partitions, known := r.topics[m.Topic]
	if !known && r.options.Execute {
		return fmt.Errorf("the message at offset %d of partition %d came from topic %q, which does not exist; create that topic with dead.letter.topic=%s, replay to another topic, or exclude the message with a filter",
			l.Offset, l.Partition, m.Topic, r.options.Topic)
	}
	to, err := r.destination(ctx, m.Topic)
	if err != nil {
		return err
	}
	if to.rejected && r.options.Execute {
		return fmt.Errorf("the message at offset %d of partition %d came from topic %q, which does not use %s as its dead-letter topic; set dead.letter.topic=%[4]s on that topic, name a destination with --to, or select other messages with a filter",
			l.Offset, l.Partition, m.Topic, r.options.Topic)
	}
	if to.rejected {
		to.records++
		return nil
	}
	// Only a message for one group is exempt from deduplication. With its ID, any other could be
	// dropped as a duplicate of its original.
	if group := l.Provenance.Group; !to.allGroups && group != "" {
		m.ReplayGroup, to.failedIn[group] = group, true
		if id := l.ID(); len(id) <= proto.IDBytesMax {
			m.ID = id
		}
	}
	if r.options.To == "" && int64(l.Provenance.Partition) < int64(partitions) {
		m.Partition = pulsemq.PartitionNumber(l.Provenance.Partition)
	}
	if r.options.Execute {
		if err := r.pace(ctx); err != nil {
			return err
		}
		err := r.producer.SendAsync(ctx, &m, func(_ pulsemq.Result, err error) {
			if err != nil {
				select {
				case r.failed <- err:
				default:
				}
			}
		})
		if err != nil {
			return err
		}
	}
	if r.options.To == "" && r.earlier.sent(l) {
		r.done.Repeats++
	}
	r.round++
	to.records++
	return nil
}

// pace waits until the rate allows another record.
func (r *Replay) pace(ctx context.Context) error {
	if r.options.Rate == 0 {
		return ctx.Err()
	}
	sent := r.done.Records + int64(r.round)
	wait := time.Until(r.begun.Add(time.Duration(float64(sent) / float64(r.options.Rate) *
		float64(time.Second))))
	select {
	case <-time.After(wait):
		return ctx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// commit waits until the sent messages are stored, then commits the progress. It ignores
// cancellation, because those messages would otherwise be sent again.
func (r *Replay) commit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.options.Timeout)
	defer cancel()
	if err := r.producer.Flush(ctx); err != nil {
		r.broken = true
		return err
	}
	select {
	case err := <-r.failed:
		r.broken = true
		return err
	default:
	}
	if len(r.positions) > 0 {
		if err := r.client.Admin().SeekGroup(ctx, r.done.Group, r.options.Topic, r.positions,
			false); err != nil {
			return fmt.Errorf("save the replay's progress: %w", err)
		}
	}
	r.done.Records += int64(r.round)
	r.round, r.committed = 0, time.Now()
	clear(r.positions)
	return nil
}

// end commits in-flight messages, even if the replay was interrupted or hit a message that it
// cannot send.
func (r *Replay) end(ctx context.Context, err error) error {
	if !r.broken {
		err = errors.Join(err, r.commit(ctx))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.options.Timeout)
	defer cancel()
	if closeErr := r.producer.Close(ctx); err == nil {
		err = closeErr
	}
	return err
}
