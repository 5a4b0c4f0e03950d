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

// restoreQueueSettings skips groups that already have settings. If the job names topics, it
// restores only the groups that read them.
func (j *Job) restoreQueueSettings(ctx context.Context, m *Manifest) error {
	wanted := map[string]map[string]string{}
	if len(j.Topics) == 0 {
		maps.Copy(wanted, m.Queues)
	}
	for _, t := range m.Topics {
		for _, g := range t.Groups {
			if settings := m.Queues[g.Name]; settings != nil {
				wanted[g.Name] = settings
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	configured, err := within(ctx, j, j.Client.Admin().ConfiguredQueues)
	for group, settings := range wanted {
		if err == nil && !slices.Contains(configured, group) {
			_, err = within(ctx, j, func(ctx context.Context) (any, error) {
				change := pulsemq.QueueChange{Set: settings}
				return nil, j.Client.Admin().AlterQueue(ctx, group, change)
			})
		}
		if err != nil {
			return fmt.Errorf("settings of group %q: %w", group, err)
		}
	}
	return nil
}
