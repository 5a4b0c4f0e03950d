package core

import "strings"

// Setting is a key and its unparsed value, with the source that they came from.
type Setting struct {
	Key    string
	Value  string
	Source string // "pulsemq.yaml:12", "PULSEMQ_NETWORK_PORT", "--set"
}

// ParseConfig builds a configuration from settings in order of increasing precedence: a later
// setting overrides an earlier one with the same key. It reports all errors, including those in
// overridden settings. If there are any, the config must not be used.
func ParseConfig(settings []Setting, machine Machine) (Config, ConfigErrors) {
	var c Config
	settings, errs := c.addListeners(settings)
	keys := c.Keys()
	for _, key := range keys {
		v, err := key.parse(key.Default)
		Assert(err == nil, "the default of a setting must be a valid value")
		store(key.field(&c), v)
	}
	last := make(map[string]Setting)
	invalid := make(map[string]bool)
	for _, s := range settings {
		at := indexOfKey(keys, s.Key)
		if at < 0 {
			// The value of an unknown key may be a secret, so leave it out of the error.
			errs = append(errs, ConfigError{Key: s.Key, Source: s.Source,
				Problem: "unknown setting" + didYouMean(s.Key, namesOf(keys),
					"pulsemq config print lists all settings")})
			continue
		}
		v, err := keys[at].parse(s.Value)
		if err != nil {
			if strings.Contains(s.Value, "://") && strings.ContainsAny(s.Value, "@?") {
				s.Value = "" // the URL may contain a secret
			}
			errs = append(errs, ConfigError{s.Key, s.Value, s.Source, err.Error()})
			invalid[s.Key] = true
			continue
		}
		store(keys[at].field(&c), v)
		last[s.Key] = s
	}
	c.Kafka.Optional = last["kafka.port"].Key == ""
	c.resolve(machine)
	// Skip relations that involve an invalid value. They would only repeat its error.
	conflicts := c.relationErrors(invalid)
	if len(invalid) == 0 {
		conflicts = append(conflicts, c.listenerErrors()...)
	}
	for _, configErr := range conflicts {
		configErr.Source = last[configErr.Key].Source
		errs = append(errs, configErr)
	}
	return c, errs
}

// DefaultConfig is the configuration when nothing is set.
func DefaultConfig(machine Machine) Config {
	c, errs := ParseConfig(nil, machine)
	Assert(errs == nil, "the defaults are valid on every machine")
	return c
}

// ConfigValue is one line of a printed configuration.
type ConfigValue struct {
	Name   string
	Value  string
	Source string // the source of the effective setting, or "default"
}

// List describes the effective configuration, one entry per key in the order of
// the declarations. settings are those it was parsed from.
func (c *Config) List(settings []Setting) []ConfigValue {
	keys := c.Keys()
	list := make([]ConfigValue, len(keys))
	for i, key := range keys {
		list[i] = ConfigValue{key.Name, key.format(load(key.field(c))), "default"}
		for _, s := range settings {
			if s.Key == key.Name {
				list[i].Source = s.Source
			}
		}
	}
	return list
}
