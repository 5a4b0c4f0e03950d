package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// metadataBytesMax is the longest metadata that a native commit can have.
	metadataBytesMax = 1024
	// parallelGroupsMax limits the groups that are copied at the same time. Each waits for two fsyncs,
	// which it shares with the others.
	parallelGroupsMax = 64
	// copyAttemptsMax limits the attempts to copy a group whose offsets another process is changing.
	copyAttemptsMax = 3
)

// errSuperseded means that the checkpoint would lower an offset, but the source's group has since
// caught up.
var errSuperseded = errors.New("the source has newer offsets")

// checkpoint is the groups' offsets, and the source's high watermarks from a later moment.
type checkpoint struct {
	groups     []*sourceGroup
	watermarks map[partitionKey]int64
	at         time.Time
	partial    bool // some brokers did not list their groups
	// provisional is set if its offsets are copied although they aren't safe. overtaken is set if that has
	// happened to a later checkpoint.
	provisional, overtaken bool

	// These were read after the groups and before the watermarks (standby.go).
	deadLetters map[*partition][]proto.DeadLetterRange
	scheduled   map[*topic]*proto.ImportScheduledRequest
}

// stoppedTopic returns the name of a topic whose messages can't be copied, or "". Any group may have
// written to it, so no offsets are safe in the meantime.
func (m *Mirror) stoppedTopic() string {
	topics := m.sortedTopics()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range topics {
		// A deleted topic has no messages left to copy, but it looks the same as a hidden one.
		if t.state == StateStopped && (t.problem != errDeleted || len(m.hidden.topics) > 0) ||
			slices.ContainsFunc(t.partitions, func(p *partition) bool { return p.stopped }) {
			return t.name
		}
	}
	return ""
}

// completeWatermarks reports whether a checkpoint has the watermarks of all partitions.
func (m *Mirror) completeWatermarks(c *checkpoint) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		if _, known := c.watermarks[p.key]; !known {
			return false
		}
	}
	return true
}

// reached reports whether every partition has been copied up to its watermark.
func (m *Mirror) reached(c *checkpoint) bool {
	if m.stoppedTopic() != "" {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		// A partition without a watermark is newer than the checkpoint.
		if mark, known := c.watermarks[p.key]; known && !p.hasCopied(mark) {
			return false
		}
	}
	return true
}

// outdated reports whether a checkpoint describes a log that the source no longer has. That is so if a
// partition's watermark has fallen, or is unknown again because its topic was recreated. The caller
// must check this after it updates the topics, and before it reads their watermarks.
func (m *Mirror) outdated(c *checkpoint) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.running {
		if mark, known := c.watermarks[p.key]; known && p.watermark < mark {
			return true
		}
	}
	return false
}

// hasCopied reports whether the destination has the source's messages below an offset.
func (p *partition) hasCopied(offset int64) bool {
	return p.next >= offset && p.seen && p.tail == nil
}

// GroupResult says what happened to a group's offsets.
type GroupResult struct {
	Group string `json:"group"`
	// Partitions counts the group's offsets in the mirrored topics.
	Partitions int `json:"partitions"`
	// Ahead counts the offsets that were kept because the destination's is higher.
	Ahead int `json:"ahead"`
	// InUse is set if offsets were not copied because the group is in use at the destination.
	InUse bool `json:"in_use"`
	// Reset counts the provisional offsets that a forced promotion resets.
	Reset int `json:"reset,omitempty"`
}

// copyOffsets writes a checkpoint's offsets. Unless all is set, it skips the groups that have not
// changed since they were last copied.
func (m *Mirror) copyOffsets(ctx context.Context, c *checkpoint, all bool) ([]GroupResult, error) {
	var mu sync.Mutex
	var results []GroupResult
	confirm := m.confirmOnce(ctx)
	previous, current := m.copied, map[string]map[partitionKey]commit{}
	if c.partial {
		maps.Copy(current, previous)
	}
	previousNegative, currentNegative := m.copiedNegative, map[string]map[partitionKey]commit{}
	compared, restored := map[string]groupForm{}, m.mayBeRestored(c)
	restarts := &restartCheck{m, c, confirm, sync.OnceValues(func() (map[string]*sourceGroup, error) { return m.listSourceGroups(ctx) })}
	err := inParallel(parallelGroupsMax, c.groups, func(g *sourceGroup) (err error) {
		commits, result := m.mirroredCommits(g, c), GroupResult{Group: g.name}
		result.Partitions = len(commits)
		copied, unavailable := maps.Clone(commits), error(nil)
		form := groupForm{g.queue, len(commits) > 0}
		last, doubtful := previous[g.name], m.mayHaveRestarted(g, form)
		if all || doubtful || !maps.Equal(commits, last) {
			unavailable = m.postpone(c, commits, confirm)
			maps.DeleteFunc(copied, func(key partitionKey, _ commit) bool { _, kept := commits[key]; return !kept })
			for key, old := range last { // a postponed partition must not forget its last copy
				if _, has := copied[key]; !has && (c.provisional || unavailable != nil) {
					copied[key] = old
				}
			}
		}
		var settingsErr, restartErr error
		if doubtful && !restored && unavailable == nil && g.err == nil {
			last, restartErr = restarts.follow(ctx, g, last)
			// An overtaken checkpoint lowers no offset, so the next one must compare the group again.
			if doubtful = restartErr != nil || c.overtaken; errors.Is(restartErr, errOtherKind) {
				g.jobsFailed = true
				return fmt.Errorf("group %s: %w", core.Quote(g.name), restartErr)
			} else if errors.Is(restartErr, errSuperseded) || errors.Is(restartErr, pulsemq.ErrGroupNotEmpty) {
				restartErr = nil
			}
		}
		if g.queue && !g.share && len(commits) > 0 && (all || len(last) == 0) {
			settingsErr = m.copyQueueSettings(ctx, g.name, commits, confirm)
		}
		withJobs := m.takeJobs(ctx, c, g, commits)
		if len(commits) > 0 && (all || !maps.Equal(copied, last)) {
			for range copyAttemptsMax {
				result.Ahead, err = m.copyGroup(ctx, c, g, commits, last, confirm)
				if !errors.Is(err, pulsemq.ErrStaleEpoch) {
					break
				}
			}
		}
		if err == nil && !c.provisional {
			var ahead int
			ahead, err = m.copyJobs(ctx, c, g, withJobs, last, confirm)
			result.Ahead += ahead
		} else if err == nil {
			err = m.copyArchives(ctx, g, withJobs)
		}
		negative := m.negativeCommits(g, c)
		result.Partitions += len(negative)
		if err == nil && len(negative) > 0 && (all || !maps.Equal(negative, previousNegative[g.name])) {
			err = m.copyNegativeCommits(ctx, g, negative, last, confirm)
		}
		g.jobsFailed = err != nil && !errors.Is(err, pulsemq.ErrGroupNotEmpty)
		mu.Lock()
		defer mu.Unlock()
		if current[g.name] = copied; err != nil || g.err != nil {
			current[g.name] = previous[g.name]
		} else if len(negative) > 0 {
			currentNegative[g.name] = negative
		}
		if !doubtful && err == nil {
			compared[g.name] = form
		}
		if result.InUse = errors.Is(err, pulsemq.ErrGroupNotEmpty); result.InUse && m.mode == modeRun {
			err = errInUse
		} else if result.InUse || errors.Is(err, errSuperseded) {
			err = nil
		}
		if result.Partitions > 0 {
			results = append(results, result)
		}
		if err = errors.Join(g.err, err, unavailable, settingsErr, restartErr); err != nil {
			return fmt.Errorf("group %s: %w", core.Quote(g.name), err)
		}
		return nil
	})
	err = cmp.Or(err, m.copyDepartures(ctx, c, confirm))
	if !c.partial {
		m.allowTrims(c)
	}
	if m.copied, m.copiedNegative, m.compared = current, currentNegative, compared; !c.provisional {
		err = cmp.Or(err, m.writeStates(ctx, c, confirm))
	}
	return results, err
}

// mirroredCommits returns a group's commits in the partitions that are running.
func (m *Mirror) mirroredCommits(g *sourceGroup, c *checkpoint) map[partitionKey]commit {
	m.mu.Lock()
	defer m.mu.Unlock()
	commits := map[partitionKey]commit{}
	for key, committed := range g.commits {
		mark, known := c.watermarks[key]
		if p := m.runningPartition(key); known && p != nil {
			committed.offset = min(committed.offset, mark) // Kafka accepts offsets beyond the log's end
			if len(committed.metadata) > metadataBytesMax || !utf8.ValidString(committed.metadata) {
				committed.metadata = ""
			}
			commits[key] = committed
		}
	}
	return commits
}

// postpone removes the commits that can't be written yet, so that they don't hold up the group's others. It
// returns an error if one of their partitions is unavailable at the destination.
func (m *Mirror) postpone(c *checkpoint, commits map[partitionKey]commit, confirm confirmer) (unavailable error) {
	for key, committed := range commits {
		m.mu.Lock()
		p := m.runningPartition(key)
		early := c.provisional && (p == nil || p.topic.failure != nil || !p.hasCopied(committed.offset))
		m.mu.Unlock()
		if early {
			delete(commits, key)
		} else if described, _ := confirm(key.topic); int(key.number) < len(described) && described[key.number].Err != nil {
			delete(commits, key)
			unavailable = cmp.Or(unavailable,
				fmt.Errorf("topic %s partition %d: %w", core.Quote(key.topic), key.number, described[key.number].Err))
		}
	}
	return unavailable
}

// confirmer calls confirmMirror for a topic.
type confirmer func(topic string) ([]pulsemq.PartitionDescription, error)

// confirmOnce returns a confirmer that asks once for each topic.
func (m *Mirror) confirmOnce(ctx context.Context) confirmer {
	confirmations := map[string]func() ([]pulsemq.PartitionDescription, error){}
	for _, t := range m.sortedTopics() {
		confirmations[t.name] = sync.OnceValues(func() ([]pulsemq.PartitionDescription, error) { return m.confirmMirror(ctx, t) })
	}
	return func(topic string) ([]pulsemq.PartitionDescription, error) { return confirmations[topic]() }
}

// copyGroup writes a group's offsets, and returns how many higher offsets it has kept.
//
// A promotion, another mirror or a new consumer may write newer offsets at any time. The write fails with
// ErrStaleEpoch if that has happened since the read. It can't detect the commits of a consumer that had
// joined before, so the group must be idle then.
func (m *Mirror) copyGroup(ctx context.Context, c *checkpoint, g *sourceGroup, commits, previous map[partitionKey]commit,
	confirm confirmer) (ahead int, err error) {
	ctx, cancel := m.request(ctx)
	defer cancel()
	before, err := m.admin.DescribeGroup(ctx, g.name)
	if err != nil && !errors.Is(err, pulsemq.ErrUnknownGroup) {
		return 0, err
	}
	offsets, err := m.admin.ReadGroupOffsets(ctx, g.name, partitionsByTopic(commits))
	if err != nil {
		return 0, err
	}
	var changes []pulsemq.GroupOffset
	started, lowered := map[string]bool{}, map[partitionKey]int64{}
	for _, o := range offsets {
		key := partitionKey{o.Topic, int32(o.Partition)}
		source := commits[key]
		if g.queue {
			source.offset = m.skipDeleted(g.name, &o, source.offset)
		}
		next := c.merge(&o, source, m.wasSetBack(g, key, source.offset, previous))
		// Writing a held group's own offset again marks it as a copy (restarts.go).
		renew := !g.queue && len(before.Members) == 0 && o.Committed == source.offset &&
			(m.renewal.isDue(&o) || !o.Replaced && m.holds(key.topic, g.name))
		if next == (commit{o.Committed, o.Metadata}) && !renew {
			if o.Committed > source.offset {
				ahead++
			}
			continue
		}
		if _, err := confirm(key.topic); err != nil {
			return 0, err
		}
		if !m.isIdle(&before, key.topic) {
			return 0, pulsemq.ErrGroupNotEmpty
		}
		if g.queue && o.Committed < 0 && o.OwnerEpoch < 0 && !started[key.topic] {
			// Setting offsets alone would create a consumer group, which no worker can join.
			if _, err := m.admin.CreateQueue(ctx, pulsemq.QueueSpec{Name: key.topic, Group: g.name, KeepTopic: true}); err != nil {
				return 0, err
			}
			started[key.topic] = true
		}
		if _, safe := parseStored(&o); safe > next.offset {
			lowered[key] = safe
		}
		o.Committed, o.Metadata = next.offset, next.metadata
		changes = append(changes, o)
	}
	if len(changes) == 0 {
		return ahead, nil
	}
	if err := m.confirmLowered(ctx, g, lowered); err != nil {
		return 0, err
	}
	err = m.replaceOffsets(ctx, g.name, changes)
	if errors.Is(err, pulsemq.ErrOffsetOutOfRange) { // the destination's retention has moved its log start
		for _, change := range changes {
			m.repositionSoon(partitionKey{change.Topic, int32(change.Partition)})
		}
	}
	return ahead, err
}

func partitionsByTopic(commits map[partitionKey]commit) map[string][]uint32 {
	partitions := map[string][]uint32{}
	for key := range commits {
		partitions[key.topic] = append(partitions[key.topic], uint32(key.number))
	}
	return partitions
}

// confirmLowered checks that the source is still below the destination's offsets that are about to be
// lowered. Otherwise, a promotion may have copied them after the checkpoint was read.
func (m *Mirror) confirmLowered(ctx context.Context, g *sourceGroup, stored map[partitionKey]int64) error {
	if len(stored) == 0 {
		return nil
	}
	now := &sourceGroup{name: g.name, queue: g.queue}
	m.source.readCommits(ctx, []*sourceGroup{now}, false, slices.Collect(maps.Keys(stored)))
	for key, offset := range stored {
		if now.commits[key].offset >= offset {
			return errSuperseded
		}
	}
	return now.err
}

func (m *Mirror) repositionSoon(key partitionKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.runningPartition(key); p != nil {
		p.positioned = false
	}
}
