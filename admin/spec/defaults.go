package spec

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// defaultOf returns a topic setting's default. One that the broker's configuration sets is known only if
// some topic has it, or if the caller may read that configuration.
func (s *state) defaultOf(name string) (value string, known bool) {
	if value, known = s.defaults[name]; known {
		return value, true
	}
	keys := core.TopicKeys()
	key := keys[slices.IndexFunc(keys, func(k core.TopicKey) bool { return k.Name == name })]
	if key.Broker != "" {
		return "", false
	}
	return key.Fixed(), true
}

// readDefaults asks a broker for the defaults that no topic reveals. Without the operate permission they stay
// unknown, and the plan reports where that matters.
func (t Target) readDefaults(ctx context.Context, s *state) {
	unknown := slices.DeleteFunc(core.TopicKeys(), func(key core.TopicKey) bool {
		_, known := s.defaultOf(key.Name)
		return known
	})
	if len(unknown) == 0 || len(s.topics) == 0 {
		return
	}
	settings, _ := within(ctx, t, t.brokerSettings)
	for _, key := range unknown {
		given := map[string]string{key.Name: settings[key.Broker]}
		config, errs := core.ParseTopicConfig(given, core.TopicConfig{})
		for _, setting := range config.List(given) {
			if setting.Name == key.Name && errs == nil {
				s.defaults[key.Name] = setting.Value
			}
		}
	}
}

// brokerSettings returns the configuration of a broker that the client is connected to. A new connection could lead
// to a node that is cut off, and the client would use it for later requests too.
func (t Target) brokerSettings(ctx context.Context) (map[string]string, error) {
	const anyBroker = 0
	document, err := t.Admin.DescribeBroker(ctx, anyBroker, "settings", nil)
	if err != nil {
		return nil, err
	}
	var list []struct{ Key, Value string }
	err = json.Unmarshal(document, &list)
	settings := map[string]string{}
	for _, s := range list {
		settings[s.Key] = s.Value
	}
	return settings, err
}
