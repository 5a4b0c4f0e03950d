package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/deadletter"
)

// Verify prepares all data of the job's topics as Restore does, and discards it. It needs no client.
func (j *Job) Verify(ctx context.Context) (done []Summary, err error) {
	m, err := j.selected()
	if err != nil {
		return nil, err
	}
	topics := slices.Clone(m.Topics)
	m.plan()
	for _, t := range topics {
		if err := j.rehearse(ctx, t); err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		}
		m.warnOfMissingTargets(t)
		done = append(done, t.summary())
	}
	return done, nil
}

// rehearse is restoreTopic without a cluster.
func (j *Job) rehearse(ctx context.Context, t *Topic) error {
	for number := range uint32(len(t.Partitions)) {
		p, err := j.restoredPartition(t, number)
		if err == nil {
			err = p.copyRange(ctx, 0, p.Next, func([]proto.Batch) error { return nil })
		}
		if err != nil {
			return fmt.Errorf("partition %d: %w", number, err)
		}
		p.fitGroups()
	}
	if err := j.eachArchived(t, func(deadletter.Provenance, *proto.Record) error { return ctx.Err() }); err != nil {
		return err
	}
	if err := j.eachScheduled(t, func(*pulsemq.Message) error { return ctx.Err() }); err != nil {
		return err
	}
	_, err := t.schedules()
	return err
}

// CheckRestorable returns an error if the backup lacks one of the job's topics, or is incomplete.
func (j *Job) CheckRestorable() error {
	_, err := j.selected()
	return err
}

// selected returns the backup's manifest, reduced to the job's topics.
func (j *Job) selected() (*Manifest, error) {
	m, err := readManifest(j.files(), j.Dir)
	if err != nil {
		return nil, err
	}
	if m.Incomplete && len(j.Topics) == 0 {
		return nil, m.incompleteError(j.Dir)
	}
	for _, name := range j.Topics {
		if m.topic(name) == nil {
			return nil, fmt.Errorf("the backup in %s does not contain topic %q", j.Dir, name)
		}
	}
	m.Topics = slices.DeleteFunc(m.Topics, func(t *Topic) bool {
		return len(j.Topics) > 0 && !slices.Contains(j.Topics, t.Name)
	})
	for _, t := range m.Topics {
		if err := t.checkPartitions(); err != nil {
			return nil, fmt.Errorf("%s is not a valid backup manifest: topic %s: %w", manifestName, t.Name, err)
		}
		if err := t.decodeJobs(); err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		}
	}
	return m, nil
}

func (m *Manifest) incompleteError(dir string) error {
	const listedMax = 20
	if len(m.Topics) == 0 {
		return fmt.Errorf("the backup in %s is incomplete, and has no topics; run pulsectl backup again", dir)
	}
	var names []string
	for _, t := range m.Topics[:min(len(m.Topics), listedMax)] {
		names = append(names, t.Name)
	}
	if len(m.Topics) > listedMax {
		names = append(names, "and the others in "+manifestName)
	}
	return fmt.Errorf("the backup in %s is incomplete, because no run has finished; run pulsectl backup again, or name the topics to salvage: %s",
		dir, strings.Join(names, ", "))
}

// offsetMax bounds a manifest's offsets, so that a corrupt one can't cause endless empty batches.
const offsetMax = 1 << 48

// checkPartitions returns an error if a topic's entry has impossible offsets or partitions.
func (t *Topic) checkPartitions() error {
	if len(t.Partitions) == 0 {
		return errors.New("it has no partitions")
	}
	for number, p := range t.Partitions {
		if p.Next < 0 || p.Next > offsetMax || p.logStart() > p.Next {
			return fmt.Errorf("partition %d has invalid offsets", number)
		}
	}
	for _, g := range t.Groups {
		numbers := slices.Concat(slices.Collect(maps.Keys(g.Committed)), slices.Collect(maps.Keys(g.Negative)),
			slices.Collect(maps.Keys(g.Jobs)))
		if len(numbers) > 0 && int64(slices.Max(numbers)) >= int64(len(t.Partitions)) {
			return fmt.Errorf("group %q is in a partition that the topic lacks", g.Name)
		}
	}
	return nil
}

// checkFiles verifies the checksums of a topic's files. That is much faster than a rehearsal.
func (j *Job) checkFiles(ctx context.Context, t *Topic) error {
	files := map[string]*Partition{}
	if t.Scheduled.Run > 0 {
		files[t.Scheduled.file(j.Dir, t.ID)] = &t.Scheduled.File
	}
	if t.Archived.Run > 0 {
		files[t.Archived.file(j.Dir, t.ID)] = &t.Archived.File
	}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		if files[t.file(j.Dir, i)] = p; p.Tombstones != nil {
			files[t.tombstoneFile(j.Dir, uint32(i))] = p.Tombstones
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := readBatches(j.files(), name, files[name], func(proto.Batch) error { return ctx.Err() }); err != nil {
			return err
		}
	}
	return nil
}
