package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// Job is a backup or a restore.
type Job struct {
	Client  *pulsemq.Client
	Dir     string
	Topics  []string      // empty means all topics
	Timeout time.Duration // per step

	// SkipCorrupt makes a backup continue past records that are corrupt on the broker's disk.
	SkipCorrupt bool

	// Copied counts the records so far; any goroutine may read it.
	Copied atomic.Int64

	gaveUpOn []string // the topics whose leaders the backup no longer waits for
	skipped  []skippedTopic
}

// within runs one step with the job's timeout.
func within[T any](ctx context.Context, j *Job, step func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	return step(ctx)
}

// Backup adds missing records to the directory, up to the current end of each partition. On error, it
// returns the topics that were completed.
func (j *Job) Backup(ctx context.Context) (done []Summary, err error) {
	if slices.Contains(j.Topics, core.TransactionsTopic) {
		return nil, fmt.Errorf("topic %s is internal and cannot be restored; leave it out of the backup",
			core.TransactionsTopic)
	}
	if err := os.MkdirAll(j.Dir, 0o700); err != nil {
		return nil, err
	}
	locked, err := lock(j.Dir)
	if err != nil {
		return nil, err
	}
	defer locked.Close()
	m, err := readManifest(j.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		m = &Manifest{Format: 1}
		err = m.write(j.Dir)
	}
	if err == nil {
		err = j.skipUnavailable(ctx)
	}
	if err != nil {
		return nil, err
	}
	// Read committed offsets before end offsets, so a restored group may reread records but misses
	// none.
	began := time.Now().UTC()
	groups, err := j.groupsByTopic(ctx)
	if err != nil {
		return nil, err
	}
	// For the same reason, read dead jobs, the states of dead letters and scheduled messages before end offsets.
	archived, err := j.backUpArchived(ctx, m, groups)
	if err != nil {
		return nil, err
	}
	deadLetters, err := j.deadLettersByTopic(ctx)
	if err != nil {
		return nil, err
	}
	var scheduled map[pulsemq.TopicID]Scheduled
	queues, err := j.queueSettings(ctx)
	if err == nil {
		scheduled, err = j.backUpScheduled(ctx, m)
	}
	if err != nil && !errors.Is(err, pulsemq.ErrUnknownCommand) { // an older broker has neither
		return nil, err
	}
	topics, leftOut, err := j.cutTopics(ctx)
	if err != nil {
		return nil, err
	}
	outdated := j.leavesOutdated(m)
	if outdated {
		if topics, err = j.skipTransactional(ctx, m, topics); err != nil {
			return nil, err
		}
	}
	// A transaction can span topics, so they take effect together unless the cluster has never had one.
	together := j.mayHaveTransactions(ctx)
	var copies []*Topic
	var summaries []Summary
	for _, d := range topics {
		t := &Topic{Name: d.Name, ID: d.ID.String()}
		if previous := m.topic(d.Name); previous != nil {
			*t = *previous
		}
		if t.Time, t.Scheduled = began, scheduled[d.ID]; !outdated { // a group's output may be in a skipped topic
			t.Groups, t.Archived = groups[d.ID], archived[d.ID]
		}
		earlier := t.Partitions
		s, err := j.backUpTopic(ctx, t, m.progress(t), &d, leftOut[d.Name])
		if err != nil {
			return done, fmt.Errorf("topic %s: %w", d.Name, err)
		}
		for i := range t.Partitions {
			if t.Partitions[i].DeadLetters = nil; !outdated {
				t.Partitions[i].DeadLetters = deadLetters[d.ID][uint32(i)]
			} else if i < len(earlier) { // a replayed job may be in a skipped topic
				t.Partitions[i].DeadLetters = earlier[i].DeadLetters
			}
		}
		if summaries = append(summaries, s); together {
			copies = append(copies, t)
			err = m.saveProgress(j.Dir, t, s.Missed)
		} else if err = m.commit(j.Dir, queues, t); err == nil {
			done = summaries
		}
		if err != nil {
			return done, err
		}
	}
	if err := m.commit(j.Dir, queues, copies...); err != nil {
		return done, err
	}
	return summaries, j.skippedError()
}

// topicNames returns the topics that this run copies.
func (j *Job) topicNames(ctx context.Context) ([]string, error) {
	names := slices.Compact(slices.Sorted(slices.Values(j.Topics)))
	if len(names) == 0 {
		listed, err := within(ctx, j, j.Client.Admin().ListTopics)
		if err != nil {
			return nil, err
		}
		for _, t := range listed {
			if !operate.Internal(t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(j.skipped, func(t skippedTopic) bool { return t.name == name })
	}), nil
}

func (j *Job) describe(ctx context.Context) (topics []pulsemq.TopicDescription, err error) {
	names, err := j.topicNames(ctx)
	for _, name := range names {
		d, err := j.describeTopic(ctx, name)
		if err != nil {
			return nil, err
		}
		topics = append(topics, d)
	}
	return topics, err
}

// describeTopic waits for a topic's leaders. If a partition stays unavailable, its error is left in
// the description.
func (j *Job) describeTopic(ctx context.Context, name string) (pulsemq.TopicDescription, error) {
	if !slices.Contains(j.gaveUpOn, name) {
		d, err := within(ctx, j, func(ctx context.Context) (pulsemq.TopicDescription, error) {
			return j.Client.Admin().AwaitLeaders(ctx, name)
		})
		if err == nil || errors.Is(err, pulsemq.ErrUnknownTopic) {
			return d, err
		}
		j.gaveUpOn = append(j.gaveUpOn, name)
	}
	return j.describeNow(ctx, name)
}

func (j *Job) describeNow(ctx context.Context, name string) (pulsemq.TopicDescription, error) {
	return within(ctx, j, func(ctx context.Context) (pulsemq.TopicDescription, error) {
		return j.Client.Admin().DescribeTopic(ctx, name)
	})
}

func (j *Job) listGroups(ctx context.Context) (groups []pulsemq.GroupListing, err error) {
	for g, err := range j.Client.Admin().ListGroups(ctx) {
		if err != nil {
			return nil, err
		}
		groups = append(groups, g)
	}
	return groups, nil
}

func (j *Job) groupsByTopic(ctx context.Context) (map[pulsemq.TopicID][]Group, error) {
	byTopic := map[pulsemq.TopicID][]Group{}
	topics, err := j.topicNames(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := within(ctx, j, j.listGroups)
	for _, g := range groups {
		offsets, err := j.groupOffsets(ctx, g.Group, topics, len(j.Topics)+len(j.skipped) == 0)
		committed := map[pulsemq.TopicID]map[uint32]int64{}
		for _, o := range offsets {
			if err = cmp.Or(err, o.Err); o.Committed < 0 {
				continue
			}
			if committed[o.TopicID] == nil {
				committed[o.TopicID] = map[uint32]int64{}
				byTopic[o.TopicID] = append(byTopic[o.TopicID],
					Group{Name: g.Group, Queue: g.Kind == pulsemq.GroupQueue, Committed: committed[o.TopicID],
						Jobs: map[uint32][]byte{}, states: map[uint32]*jobstate.State{}})
			}
			committed[o.TopicID][o.Partition] = o.Committed
			if list := byTopic[o.TopicID]; err == nil && g.Kind == pulsemq.GroupQueue && o.Topic != "" {
				err = j.readJobs(ctx, &list[len(list)-1], o.Topic, o.Partition)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", g.Group, err)
		}
	}
	return byTopic, err
}

func (j *Job) backUpTopic(ctx context.Context, t *Topic, from Progress, d *pulsemq.TopicDescription,
	leftOut []Ranges) (Summary, error) {
	if t.ID != d.ID.String() {
		return Summary{}, errors.New("the directory holds a backup of a different topic with this name; use a new directory")
	}
	t.Settings = map[string]string{}
	for _, c := range d.Config {
		if c.Source == pulsemq.ConfigSourceTopic {
			t.Settings[c.Key] = c.Value
		}
	}
	dir := filepath.Join(j.Dir, t.ID)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Summary{}, err
	}
	before, missed := t.summary().Records, from.Missed
	t.Partitions = slices.Clone(from.Partitions)
	for i, p := range d.Partitions {
		if i == len(t.Partitions) {
			t.Partitions = append(t.Partitions, Partition{Next: p.LogStartOffset})
		}
		t.Partitions[i].LeftOut, t.Partitions[i].LeftOutRecords = leftOut[i], 0
		w, err := newWriter(t.file(j.Dir, i), &t.Partitions[i])
		if err != nil {
			return Summary{}, err
		}
		n, err := j.copyPartition(ctx, w, d.Name, &p)
		if err = errors.Join(err, w.close()); err != nil {
			return Summary{}, fmt.Errorf("partition %d: %w", i, err)
		}
		missed += n
		w.Next = p.HighWatermark
	}
	s := t.summary()
	s.Copied, s.Missed = s.Records-before, missed
	return s, syncDir(dir)
}

// copyPartition copies a partition and returns the number of offsets that were no longer readable.
func (j *Job) copyPartition(ctx context.Context, w *writer, topic string,
	p *pulsemq.PartitionDescription) (missed int64, err error) {
	switch {
	case p.Err != nil, w.Next == p.HighWatermark:
		return 0, p.Err
	case w.Next > p.HighWatermark:
		return 0, fmt.Errorf("the log ends at offset %d, but the backup already reaches offset %d; use a new directory",
			p.HighWatermark,
			w.Next)
	}
	consumer, err := j.Client.NewConsumer(pulsemq.ConsumerStopAtEnd(), pulsemq.ConsumerReuse(),
		pulsemq.ConsumerSkipCorrupt(j.SkipCorrupt),
		pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest))
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	from := max(w.Next, p.LogStartOffset)
	_, err = within(ctx, j, func(ctx context.Context) (any, error) {
		return nil, consumer.AssignPartition(ctx, topic, p.Number, pulsemq.StartOffset(from))
	})
	priorities := priorityCheck{read: func(offset int64) ([]byte, error) {
		return j.readBatches(ctx, &cut{topic: topic, number: p.Number}, offset)
	}}
	if err == nil {
		priorities.batches, err = priorities.read(from)
		w.noteCodec(priorities.batches)
	}
	for missed = from - w.Next; err == nil; {
		var records []pulsemq.Record
		records, err = within(ctx, j, consumer.Poll)
		if gap, is := errors.AsType[*pulsemq.PartitionError](err); is && !gap.Stopped &&
			gap.Next > gap.Base {
			missed, err = missed+gap.Next-gap.Base, nil
		}
		for i := 0; i < len(records) && err == nil; i++ {
			if records[i].Offset >= p.HighWatermark {
				return missed, nil
			}
			j.Copied.Add(1)
			var inert bool
			if inert, err = priorities.inert(&records[i]); err == nil {
				err = w.add(&records[i], inert)
			}
		}
	}
	if errors.Is(err, pulsemq.ErrEndOfLog) {
		err = nil
	}
	return missed, err
}
