package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// checkRoom looks for conflicts, and sets each topic's stage. It returns the names of the topics that will exist
// after the restore.
func (j *Job) checkRoom(ctx context.Context, topics []*Topic) (map[string]bool, error) {
	listed, topicsErr := within(ctx, j, j.Client.Admin().ListTopics)
	groupList, groupsErr := within(ctx, j, j.listGroups)
	if err := cmp.Or(topicsErr, groupsErr); err != nil {
		return nil, err
	}
	before, after, groups := map[string]bool{}, map[string]bool{}, map[string]pulsemq.GroupListing{}
	for _, t := range listed {
		before[t.Name], after[t.Name] = true, true
	}
	for _, g := range groupList {
		groups[g.Group] = g
	}
	for _, t := range topics {
		after[t.Name] = true
		var err error
		switch dead := t.Settings[deadLetterKey]; {
		case before[t.Name]:
			err = j.checkResumable(ctx, t, groups)
		case dead != "" && !after[dead]:
			err = fmt.Errorf("topic %s needs its dead-letter topic %s; restore or create that topic too", t.Name, dead)
		default:
			err = j.checkSettings(ctx, t, before[dead])
		}
		if err == nil && t.stage != stageRestored {
			err = checkGroups(t, groups)
		}
		if err != nil {
			return nil, err
		}
	}
	return after, nil
}

// checkResumable returns an error unless an existing topic is left from an interrupted restore of the same backup.
func (j *Job) checkResumable(ctx context.Context, t *Topic, groups map[string]pulsemq.GroupListing) error {
	d, err := j.describeNow(ctx, t.Name)
	if err != nil {
		return err
	}
	switch t.stage = t.stageOf(&d); {
	case t.stage == stageUnrelated, len(d.Partitions) != len(t.Partitions):
		return fmt.Errorf("topic %s already exists; delete it, or restore only the other topics", t.Name)
	case t.stage == stageScheduling:
		return fmt.Errorf("topic %s has only some of its scheduled messages, and resuming would repeat them; delete it, and run the restore again", t.Name)
	case t.stage == stageLoading:
		return j.removeLeftoverWorkers(ctx, t, groups)
	}
	return nil
}

// removeLeftoverWorkers removes the workers with which an interrupted restore was starting a topic's queue groups.
// They would stay until their sessions expire. A worker that is still running rejoins by itself.
func (j *Job) removeLeftoverWorkers(ctx context.Context, t *Topic, groups map[string]pulsemq.GroupListing) error {
	for _, g := range t.Groups {
		listed := groups[g.Name]
		if !g.Queue || listed.Kind != pulsemq.GroupQueue || listed.Members != 1 {
			continue
		}
		if _, err := within(ctx, j, func(ctx context.Context) (any, error) {
			return nil, j.Client.Admin().ForceGroupOffsets(ctx, g.Name, nil)
		}); err != nil {
			return fmt.Errorf("group %q: %w", g.Name, err)
		}
		listed.Members = 0
		groups[g.Name] = listed
	}
	return nil
}

func checkGroups(t *Topic, existing map[string]pulsemq.GroupListing) error {
	for _, g := range t.Groups {
		switch listed, exists := existing[g.Name]; {
		case listed.Members > 0:
			return fmt.Errorf("group %q has active consumers; stop them first", g.Name)
		case exists && g.Queue && listed.Kind != pulsemq.GroupQueue:
			return fmt.Errorf("group %q is a queue group in the backup, but a consumer group in the cluster; delete it first", g.Name)
		}
	}
	return nil
}

// checkSettings returns an error if the cluster would reject a topic, for example because it has no bucket.
func (j *Job) checkSettings(ctx context.Context, t *Topic, hasDeadLetterTopic bool) error {
	const formerKey = proto.TopicConfigDeadLetterFormerSources
	spec := pulsemq.TopicSpec{Config: withoutMirrorState(t.Settings), ValidateOnly: true}
	if !hasDeadLetterTopic {
		delete(spec.Config, deadLetterKey)
	}
	err := j.createTopic(ctx, t, spec)
	if _, has := spec.Config[formerKey]; !has || !errors.Is(err, pulsemq.ErrInvalidConfig) {
		return err
	}
	if delete(spec.Config, formerKey); j.createTopic(ctx, t, spec) != nil {
		return err
	}
	return fmt.Errorf("topic %s needs the setting %s, which protects its dead letters, and that needs feature %v; upgrade the cluster and run pulsectl upgrade finalize, or restore only the other topics",
		t.Name, formerKey, core.TopicKeyLevel(formerKey))
}
