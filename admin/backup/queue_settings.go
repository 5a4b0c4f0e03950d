package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// queueSettings returns the explicitly configured settings of each queue group that has any.
func (j *Job) queueSettings(ctx context.Context) (map[string]map[string]string, error) {
	all := map[string]map[string]string{}
	groups, err := within(ctx, j, j.Client.Admin().ConfiguredQueues)
	for _, group := range groups {
		list, err := within(ctx, j, func(ctx context.Context) ([]pulsemq.QueueConfigEntry, error) {
			return j.Client.Admin().QueueConfig(ctx, group)
		})
		if err != nil {
			return nil, fmt.Errorf("settings of group %q: %w", group, err)
		}
		all[group] = map[string]string{}
		for _, entry := range list {
			if entry.Changed {
				all[group][entry.Key] = entry.Value
			}
		}
	}
	return all, err
}

// plannedQueueSettings returns the settings to restore, by group. It skips groups that already have
// settings. If the job names topics, it returns only the groups that read them. The exists argument has the
// topics that exist or will be restored.
func (j *Job) plannedQueueSettings(ctx context.Context, m *Manifest,
	exists map[string]bool) (map[string]map[string]string, error) {
	wanted := map[string]map[string]string{}
	for group, settings := range m.Queues {
		// A backup of some topics also has the settings of unrelated groups, but not their dead-letter topics.
		if dead := settings[deadLetterKey]; len(j.Topics) == 0 && (dead == "" || exists[dead]) {
			wanted[group] = settings
		}
	}
	for _, t := range m.Topics {
		for _, g := range t.Groups {
			if settings := m.Queues[g.Name]; settings != nil {
				wanted[g.Name] = settings
			}
		}
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	configured, err := within(ctx, j, j.Client.Admin().ConfiguredQueues)
	if err != nil {
		return nil, fmt.Errorf("list the groups with settings: %w", err)
	}
	for _, group := range configured {
		delete(wanted, group)
	}
	for _, group := range slices.Sorted(maps.Keys(wanted)) {
		if dead := wanted[group][deadLetterKey]; dead != "" && !exists[dead] {
			return nil, fmt.Errorf("group %q needs its dead-letter topic %s; restore or create that topic too", group, dead)
		}
	}
	return wanted, nil
}

// restoreQueueSettings applies the pending settings and removes them from the map. It leaves those whose
// dead-letter topic is one of the topics that have yet to be restored.
func (j *Job) restoreQueueSettings(ctx context.Context, pending map[string]map[string]string, left []*Topic) error {
	for group, settings := range pending {
		if dead := settings[deadLetterKey]; dead != "" && slices.ContainsFunc(left, func(t *Topic) bool { return t.Name == dead }) {
			continue
		}
		if _, err := within(ctx, j, func(ctx context.Context) (any, error) {
			return nil, j.Client.Admin().AlterQueue(ctx, group, pulsemq.QueueChange{Set: settings, AllowDataLoss: true})
		}); err != nil {
			return fmt.Errorf("settings of group %q: %w", group, err)
		}
		delete(pending, group)
	}
	return nil
}
