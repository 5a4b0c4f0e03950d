package mirror

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// raiseRetention gives a demoted topic those of the source's limits that are longer than its own. With --keep-history,
// the broker applies the topic's limits as soon as a mirror has taken it over.
func (m *Mirror) raiseRetention(ctx context.Context, d *pulsemq.TopicDescription) error {
	source, err := m.source.settings(ctx, d.Name)
	if err != nil {
		return err
	}
	wanted, raised := m.settingsFor(&topic{checked: checked{stored: storedIn(d)}}, source), map[string]string{}
	for _, key := range retentionKeys {
		if limitOf(key, wanted[key]) > limitOf(key, setting(d, key).Value) {
			raised[key] = wanted[key]
		}
	}
	if err := m.alterSettings(ctx, d.Name, raised, false); !lasting(err) {
		return err
	}
	return nil // copySettings reports a rejected setting
}
