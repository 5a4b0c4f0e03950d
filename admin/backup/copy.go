package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// copyTopic writes a topic's new messages, and returns its new entry for the manifest.
func (j *Job) copyTopic(ctx context.Context, m *Manifest, s *snapshot, d *pulsemq.TopicDescription) (*Topic, Summary, error) {
	var earlier Topic
	t := &Topic{Name: d.Name, ID: d.ID.String(), Time: s.began, Scheduled: s.scheduled[d.ID], Settings: ownSettings(d)}
	if previous := m.topic(d.Name); previous != nil && previous.ID == t.ID {
		earlier = *previous
	} else if previous != nil && !j.ReplaceRecreated {
		return nil, Summary{}, errors.New("the directory holds a backup of a different topic with this name; use a new directory, or add --replace-recreated to keep both")
	} else if previous != nil {
		t.warn("it was deleted and created again, so its earlier backup has moved to %s", filepath.Join(j.Dir, replacedDir, previous.ID))
	}
	dir := filepath.Join(j.Dir, t.ID)
	if err := j.files().MkdirAll(dir); err != nil {
		return nil, Summary{}, err
	}
	t.Partitions = earlier.Partitions
	from, archive := m.progress(t), s.archives[d.ID]
	if s.outdated { // the earlier states of the jobs stay in effect
		archive = nil
	}
	t.Partitions = slices.Clone(from.Partitions)
	missed, added := from.Missed, int64(0)
	for i, p := range d.Partitions {
		if i == len(t.Partitions) {
			t.Partitions = append(t.Partitions, Partition{Next: p.LogStartOffset})
		}
		file := &t.Partitions[i]
		file.LeftOut, file.LeftOutRecords = s.leftOut[d.Name][i], 0
		if file.DeadLetters = nil; !s.outdated {
			file.DeadLetters = s.deadLetters[d.ID][p.Number]
		} else if i < len(earlier.Partitions) { // a replayed job may be in a skipped topic
			file.DeadLetters = earlier.Partitions[i].DeadLetters
		}
		resumed, size := file.Records > 0, file.Bytes
		c, err := j.copyPartition(ctx, t, &p, compacts(cleanupSettings(d)), archive)
		if err == nil && c.lastGap > 0 && mayMissTombstones(d, &earlier, resumed, s.began) {
			err = j.addMissedTombstones(ctx, t, p.Number, c.lastGap, archive)
		}
		if err == nil {
			err = j.noteAppendTimes(ctx, t, p.Number)
		}
		if err != nil {
			return nil, Summary{}, fmt.Errorf("partition %d: %w", i, err)
		}
		if !resumed { // the run's lost offsets begin at 0
			file.Lost = nil
		}
		missed, file.Lost = missed+c.missed, slices.Concat(file.Lost, c.lost)
		added += file.Bytes - size
	}
	if t.Groups = s.groups[d.ID]; s.outdated { // a group's output may be in a skipped topic
		t.Groups, t.Archived = earlier.Groups, earlier.Archived
	} else if archive != nil && archive.File.Records > 0 {
		t.Archived = archive.Archived
	}
	summary := t.summary()
	summary.Copied, summary.Missed, summary.bytes = summary.Records-earlier.summary().Records, missed, added
	return t, summary, j.files().SyncDir(dir)
}

// ownSettings returns the settings that a topic doesn't get from the cluster's defaults.
func ownSettings(d *pulsemq.TopicDescription) map[string]string {
	settings := map[string]string{}
	for _, c := range d.Config {
		if c.Source == pulsemq.ConfigSourceTopic {
			settings[c.Key] = c.Value
		}
	}
	return settings
}

// partitionCopy is one run's copy of the offsets [from, to) of a partition.
type partitionCopy struct {
	*writer
	from, to int64
	lost     Ranges // the offsets that were no longer readable
	missed   int64  // counts the lost offsets from the offset from on
	lastGap  int64  // the last offset that has no record but comes after one, or 0
	hasGap   bool   // in the offsets that were copied last

	compacted bool
}

// lose notes that the offsets [base, next) can't be read.
func (c *partitionCopy) lose(base, next int64) {
	if next = min(next, c.to); base < next {
		c.lost = append(c.lost, Range{base, next})
		c.missed += next - max(base, c.from)
	}
}

// skipTo notes that there are no more records below an offset.
func (c *partitionCopy) skipTo(offset int64) {
	if offset > c.Next && (c.Records > 0 || c.builder.Count() > 0) {
		c.lastGap = offset - 1
	}
	c.Next, c.hasGap = offset, c.hasGap || offset > c.Next
}

// copyPartition appends a partition's new records to its file. The archive may be nil.
func (j *Job) copyPartition(ctx context.Context, t *Topic, p *pulsemq.PartitionDescription, compacted bool,
	archive *archiveCopy) (*partitionCopy, error) {
	w, err := newWriter(j.files(), t.file(j.Dir, int(p.Number)), &t.Partitions[p.Number])
	if err != nil {
		return nil, err
	}
	c := &partitionCopy{writer: w, from: w.Next, to: p.HighWatermark, compacted: compacted}
	switch {
	case p.Err != nil:
		err = p.Err
	case c.from > c.to:
		err = fmt.Errorf("the log ends at offset %d, but the backup already reaches offset %d; use a new directory", c.to, c.from)
	default:
		if w.Records == 0 {
			c.lose(0, min(c.from, p.LogStartOffset))
		}
		if c.lose(c.from, p.LogStartOffset); c.from < c.to {
			err = j.copyRecords(ctx, c, t.Name, p.Number, max(c.from, p.LogStartOffset))
		}
		if c.skipTo(c.to); err == nil {
			err = j.copyNewerValues(ctx, c, t.Name, p.Number)
		}
		if err == nil && archive != nil {
			err = archive.addLate(ctx, p.Number, c, func() error { return j.copyRequeued(ctx, c, t.Name, p.Number) })
		}
	}
	return c, errors.Join(err, w.close())
}

// copyNewerValues extends the copy of a compacted partition. Compaction may have removed a key's value in favor of
// one after the planned end, and the backup would then lack that key.
func (j *Job) copyNewerValues(ctx context.Context, c *partitionCopy, topic string, number uint32) error {
	for pass := 0; c.compacted && c.hasGap && pass < keyPassesMax; pass++ {
		d, err := j.describeTopic(ctx, topic)
		if err == nil {
			err = j.extendCopy(ctx, c, &d, number)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyRequeued extends a copy past all jobs that have been requeued so far. An open transaction can hide them.
func (j *Job) copyRequeued(ctx context.Context, c *partitionCopy, topic string, number uint32) error {
	describe := func() (pulsemq.TopicDescription, error) { return j.describeTopic(ctx, topic) }
	d, err := describe()
	if err != nil || int(number) >= len(d.Partitions) {
		return err
	}
	p := &d.Partitions[number]
	if err := cmp.Or(p.Err, awaitTransactions(p, j.Timeout, describe)); err != nil {
		return err
	}
	if err := j.extendCopy(ctx, c, &d, number); err != nil {
		return err
	}
	return j.copyNewerValues(ctx, c, topic, number)
}

// extendCopy continues a copy up to the end in a newer description. New transactions are left out.
func (j *Job) extendCopy(ctx context.Context, c *partitionCopy, d *pulsemq.TopicDescription, number uint32) error {
	from, end := c.to, highWatermark(d, int(number))
	if c.hasGap = false; end <= from {
		return nil
	}
	more := cut{topic: d.Name, id: d.ID, number: number, floor: max(from, d.Partitions[number].LogStartOffset),
		end: end, leftOut: c.LeftOut}
	if err := more.leaveOutLater(nil, j.cutReader(ctx)); err != nil {
		return err
	}
	c.to, c.LeftOut = end, more.leftOut
	c.lose(from, more.floor)
	err := j.copyRecords(ctx, c, d.Name, number, more.floor)
	c.skipTo(c.to)
	return err
}

func (j *Job) copyRecords(ctx context.Context, c *partitionCopy, topic string, number uint32, from int64) (err error) {
	priorities := priorityCheck{read: func(offset int64) ([]byte, error) {
		return j.readBatches(ctx, &cut{topic: topic, number: number}, offset)
	}}
	if priorities.batches, err = priorities.read(from); err != nil {
		return err
	}
	c.noteCodec(priorities.batches)
	return j.consume(ctx, partitionName{topic, number}, from, j.SkipCorrupt, c.lose, func(r *pulsemq.Record) error {
		if r.Offset >= c.to {
			return pulsemq.ErrEndOfLog
		}
		j.Copied.Add(1)
		c.skipTo(r.Offset)
		c.Next++
		inert, err := priorities.inert(r)
		if err != nil {
			return err
		}
		return c.add(r, inert)
	})
}

// consume reads a partition from an offset to its stable offset, or until visit returns pulsemq.ErrEndOfLog. It
// calls lose for the offsets that are no longer readable.
func (j *Job) consume(ctx context.Context, p partitionName, from int64, skipCorrupt bool,
	lose func(base, next int64), visit func(*pulsemq.Record) error) error {
	consumer, err := j.Client.NewConsumer(pulsemq.ConsumerStopAtStableOffset(), pulsemq.ConsumerReuse(),
		pulsemq.ConsumerSkipCorrupt(skipCorrupt), pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest),
		pulsemq.ConsumerRecordBytesMax(recordBytesMax))
	if err != nil {
		return err
	}
	defer consumer.Close()
	_, err = within(ctx, j, func(ctx context.Context) (any, error) {
		return nil, consumer.AssignPartition(ctx, p.topic, p.number, pulsemq.StartOffset(from))
	})
	for err == nil {
		var records []pulsemq.Record
		records, err = within(ctx, j, consumer.Poll)
		if gap, is := errors.AsType[*pulsemq.PartitionError](err); is && !gap.Stopped && gap.Next > gap.Base {
			lose(gap.Base, gap.Next)
			err = nil
		}
		for i := 0; i < len(records) && err == nil; i++ {
			err = visit(&records[i])
		}
	}
	if errors.Is(err, pulsemq.ErrEndOfLog) {
		return nil
	}
	return err
}
