package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The source's settings were confirmed at the source, but nobody has confirmed a loss that Options.Config causes. The
// destination therefore judges each of these settings before the mirror stores or applies it.

// checkChoices notes in t the settings of Options.Config that would lose messages without a confirmation. The topic
// then continues as if they had not been given.
func (m *Mirror) checkChoices(ctx context.Context, t *topic, d *pulsemq.TopicDescription) error {
	changed := changedSettings(m.options.Config, d)
	if len(changed) == 0 || m.options.AllowDataLoss {
		return nil
	}
	source, err := m.source.settings(ctx, t.name)
	if err != nil {
		return err
	}
	// The settings are judged cumulatively. A longer retention comes first, because it can make another policy harmless.
	accepted, current := map[string]string{}, settingsOf(d)
	wanted := keepEnough(m.settingsFor(t, source), source, current, t.stored, m.options.Config)
	for _, key := range retentionKeys {
		if limitOf(key, wanted[key]) > limitOf(key, current[key]) {
			accepted[key] = wanted[key]
		}
	}
	judge := func(more map[string]string) error {
		set := maps.Clone(accepted)
		maps.Copy(set, more)
		_, err := m.admin.AlterTopic(ctx, t.name, pulsemq.TopicChange{Set: set, ValidateOnly: true})
		return err
	}
	together := judge(changed)
	if !lasting(together) {
		return together
	}
	t.refused = map[string]error{}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		err := judge(map[string]string{key: changed[key]})
		if lasting(err) && !isUnconfirmed(err) && isUnconfirmed(together) { // it is valid only with a later setting
			err = together
		}
		switch {
		case err == nil:
			accepted[key] = changed[key]
		case isUnconfirmed(err):
			t.refused[key] = fmt.Errorf("cannot apply --config %s=%s: %w; to allow that, add --allow-data-loss", key, changed[key], err)
		case !lasting(err): // copySettings reports an invalid setting
			return err
		}
	}
	return nil
}

func isUnconfirmed(err error) bool { return errors.Is(err, pulsemq.ErrUnconfirmedDataLoss) }

// choices returns the settings of Options.Config that apply to a topic.
func (m *Mirror) choices(t *topic) map[string]string {
	chosen := maps.Clone(m.options.Config)
	maps.DeleteFunc(chosen, func(key, _ string) bool { return t.refused[key] != nil })
	return chosen
}

// refusals returns why some settings of Options.Config don't apply to a topic, or nil.
func (t *topic) refusals() (all error) {
	for _, key := range slices.Sorted(maps.Keys(t.refused)) {
		all = errors.Join(all, t.refused[key])
	}
	return all
}
