package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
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
	// ReplaceRecreated makes a backup set aside its copy of an earlier topic with the same name, instead of failing.
	ReplaceRecreated bool

	// Copied counts the records so far; any goroutine may read it.
	Copied atomic.Int64

	fileSystem fileSystem // nil means the local one

	gaveUpOn []string // the topics whose leaders the backup no longer waits for
	skipped  []skippedTopic
	seen     map[string]bool            // the topics that existed during the run; true once they are copied
	deleted  map[pulsemq.TopicID]string // the names of the topics that were deleted during the run
}

// within runs one step with the job's timeout.
func within[T any](ctx context.Context, j *Job, step func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	return step(ctx)
}

// retryWithin is like within, but repeats the step after a retriable error. A full disk needs an operator.
func retryWithin[T any](ctx context.Context, j *Job, step func(context.Context) (T, error)) (T, error) {
	return within(ctx, j, func(ctx context.Context) (T, error) {
		for ; ; time.Sleep(pollTime) {
			result, err := step(ctx)
			if !pulsemq.Retriable(err) || errors.Is(err, pulsemq.ErrStorageFull) || ctx.Err() != nil {
				return result, err
			}
		}
	})
}

// Backup adds missing records to the directory, up to the current end of each partition. On error, it
// returns the topics that were stored. A failed run doesn't change what a complete backup restores, unless it has only
// skipped some topics.
func (j *Job) Backup(ctx context.Context) ([]Summary, error) {
	if slices.Contains(j.Topics, core.TransactionsTopic) {
		return nil, fmt.Errorf("topic %s is internal and cannot be restored; leave it out of the backup",
			core.TransactionsTopic)
	}
	if err := j.files().MkdirAll(j.Dir); err != nil {
		return nil, err
	}
	locked, err := j.files().Lock(j.Dir)
	if err != nil {
		return nil, err
	}
	defer locked.Close()
	m, err := readManifest(j.files(), j.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		m = &Manifest{Format: 1, Incomplete: true, files: j.files()}
		err = m.write(j.Dir)
	}
	j.seen, j.deleted = map[string]bool{}, map[pulsemq.TopicID]string{}
	if err == nil {
		err = m.moveReplaced(j.Dir)
	}
	if err == nil {
		err = j.checkSeesAll(ctx)
	}
	if err == nil {
		err = j.skipUnavailable(ctx)
	}
	if err != nil {
		return nil, err
	}
	s, err := j.readSnapshot(ctx, m)
	if err == nil { // the caller may have lost a permission meanwhile
		err = j.checkSeesAll(ctx)
	}
	if err != nil {
		return nil, err
	}
	return j.copyTopics(ctx, m, s)
}

// snapshot is the cluster's state that a run reads before it copies messages.
type snapshot struct {
	began       time.Time
	groups      map[pulsemq.TopicID][]Group
	archives    map[pulsemq.TopicID]*archiveCopy
	deadLetters map[pulsemq.TopicID]map[uint32][]DeadLetters
	scheduled   map[pulsemq.TopicID]Scheduled
	queues      map[string]map[string]string
	topics      []pulsemq.TopicDescription
	leftOut     map[string][]Ranges
	outdated    bool // the backup keeps an earlier copy of a skipped topic
}

func (j *Job) readSnapshot(ctx context.Context, m *Manifest) (s *snapshot, err error) {
	// Read committed offsets before end offsets, so a restored group may reread records but misses
	// none.
	s = &snapshot{began: time.Now().UTC()}
	if s.groups, err = j.groupsByTopic(ctx); err != nil {
		return nil, err
	}
	// For the same reason, read dead jobs, the states of dead letters and scheduled messages before end offsets.
	if s.archives, err = j.backUpArchived(ctx, m, s.groups); err != nil {
		return nil, err
	}
	if s.deadLetters, err = j.deadLettersByTopic(ctx); err != nil {
		return nil, err
	}
	if s.queues, err = j.queueSettings(ctx); err != nil {
		return nil, err
	}
	if s.scheduled, err = j.backUpScheduled(ctx, m); err != nil {
		return nil, err
	}
	if s.topics, s.leftOut, err = j.cutTopics(ctx); err != nil {
		return nil, err
	}
	if s.outdated = j.leavesOutdated(m); s.outdated {
		s.topics, err = j.skipTransactional(ctx, m, s.topics)
	}
	return s, err
}

// checkpointRatio is how many bytes a run copies for each byte of the manifests that it writes along the way.
const checkpointRatio = 8

// copyTopics makes the copies take effect together, because transactions and groups connect topics.
func (j *Job) copyTopics(ctx context.Context, m *Manifest, s *snapshot) ([]Summary, error) {
	var copies []*Topic
	var summaries []Summary
	saved, unsavedBytes := 0, int64(0) // saved counts the copies that the stored manifest has
	checkpoint := func() error {
		unsaved := copies[saved:]
		if saved, unsavedBytes = len(copies), 0; m.Incomplete { // they can be salvaged
			return m.commit(j.Dir, s.queues, unsaved...)
		}
		return m.write(j.Dir)
	}
	for _, d := range s.topics {
		t, summary, err := j.copyTopic(ctx, m, s, &d)
		deleted, checkErr := j.isDeleted(ctx, d.Name, d.ID)
		if deleted {
			continue
		}
		if err = cmp.Or(err, checkErr); err != nil {
			err = fmt.Errorf("topic %s: %w", d.Name, err)
			if saveErr := checkpoint(); saveErr != nil || !m.Incomplete {
				return nil, errors.Join(err, saveErr)
			}
			return summaries, err
		}
		j.seen[d.Name] = true
		unsavedBytes += summary.bytes
		m.noteProgress(t, summary.Missed)
		copies, summaries = append(copies, t), append(summaries, summary)
		if unsavedBytes > checkpointRatio*int64(m.bytes) {
			if err := checkpoint(); err != nil {
				return nil, err
			}
		}
	}
	j.dropMissingTargets(m, s.queues, copies)
	for i, t := range copies {
		summaries[i].Warning = t.summary().Warning
	}
	if len(j.Topics) > 0 { // the caller has asked for exactly these
		for _, name := range j.Deleted() {
			j.skipped = append(j.skipped, skippedTopic{name, pulsemq.ErrUnknownTopic.Errorf("it was deleted during the backup")})
		}
	}
	leavesSalvaged := m.Incomplete && len(j.Topics) > 0 &&
		slices.ContainsFunc(m.Topics, func(t *Topic) bool { return !slices.Contains(j.Topics, t.Name) })
	m.Incomplete = m.Incomplete && len(j.skipped) > 0 || leavesSalvaged
	if err := m.commit(j.Dir, s.queues, copies...); err != nil {
		return nil, err
	}
	j.removeUnused(m)
	if leavesSalvaged {
		return summaries, errors.Join(j.skippedError(),
			errors.New("the backup is still incomplete, because it has other topics from a run that failed; back up those too, or use a new directory"))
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
	return slices.DeleteFunc(names, j.isSkipped), nil
}

func (j *Job) describe(ctx context.Context) (topics []pulsemq.TopicDescription, err error) {
	names, err := j.topicNames(ctx)
	for _, name := range names {
		d, err := j.describeTopic(ctx, name)
		if j.seen[name] = false; errors.Is(err, pulsemq.ErrUnknownTopic) {
			continue
		} else if err != nil {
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
			if err = cmp.Or(err, j.unlessDeleted(ctx, o.Topic, o.TopicID, o.Err)); o.Committed < 0 && o.NegativeCommit == 0 {
				continue
			}
			if committed[o.TopicID] == nil {
				committed[o.TopicID] = map[uint32]int64{}
				byTopic[o.TopicID] = append(byTopic[o.TopicID],
					Group{Name: g.Group, Queue: g.Kind == pulsemq.GroupQueue, Committed: committed[o.TopicID],
						Negative: map[uint32]int64{}, Jobs: map[uint32][]byte{}, states: map[uint32]*jobstate.State{}})
			}
			list := byTopic[o.TopicID]
			if o.Committed < 0 {
				list[len(list)-1].Negative[o.Partition] = o.NegativeCommit
				continue
			}
			committed[o.TopicID][o.Partition] = o.Committed
			if err == nil && g.Kind == pulsemq.GroupQueue && o.Topic != "" {
				err = j.unlessDeleted(ctx, o.Topic, o.TopicID, j.readJobs(ctx, &list[len(list)-1], o.Topic, o.Partition))
			}
		}
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", g.Group, err)
		}
	}
	if err == nil {
		err = j.dropDeletedGroups(ctx, byTopic)
	}
	return byTopic, err
}

// dropDeletedGroups removes the groups that were deleted while they were read, because their state is incomplete.
func (j *Job) dropDeletedGroups(ctx context.Context, byTopic map[pulsemq.TopicID][]Group) error {
	listed, err := within(ctx, j, j.listGroups)
	isQueue := map[string]bool{}
	for _, g := range listed {
		isQueue[g.Group] = g.Kind == pulsemq.GroupQueue
	}
	for id, groups := range byTopic {
		byTopic[id] = slices.DeleteFunc(groups, func(g Group) bool {
			queue, exists := isQueue[g.Name]
			return !exists || queue != g.Queue
		})
	}
	return err
}
