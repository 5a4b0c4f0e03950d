package cluster

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// DefaultsSet sets cluster-wide topic defaults. Without them each node uses its own, so a topic's
// durability could change with its leader.
type DefaultsSet struct {
	Settings []Setting // one for each topic key, in ascending order
}

func (*DefaultsSet) kind() uint8              { return kindDefaultsSet }
func (c *DefaultsSet) append(b []byte) []byte { return appendSettings(b, c.Settings) }
func (c *DefaultsSet) decode(r *reader)       { c.Settings = r.settings() }

// PlanDefaults returns the command that makes a node's defaults cluster-wide.
func PlanDefaults(defaults core.TopicConfig) *DefaultsSet {
	c := &DefaultsSet{}
	for _, s := range defaults.List(nil) {
		// Skip settings that were added after LevelCluster. Their defaults are fixed, and older
		// nodes do not know them.
		if core.TopicKeyLevel(s.Name) <= core.LevelCluster {
			c.Settings = append(c.Settings, Setting{s.Name, s.Value})
		}
	}
	sortSettings(c.Settings)
	return c
}

// unsafeDefaults are the built-in defaults that core.LevelSafeDefaults has replaced. A cluster that was
// bootstrapped earlier has stored them.
var unsafeDefaults = []Setting{{"compression.validate", "false"}, {"queue.backoff.ms", "0s"}, earlierDeliveries}

// earlierDeliveries identifies the defaults that a release before core.LevelSafeDefaults has stored. No node setting
// changes it, so all of those releases stored it, and no later one does.
var earlierDeliveries = Setting{"queue.max.deliveries", "5"}

// PlanMissingDefaults returns the command that adds a node's defaults to the cluster's, or nil if
// it would add nothing. A default that is already cluster-wide never changes, except that an earlier release's
// unsafeDefaults are replaced once. The defaults for tiered storage are added once the feature level allows them,
// and only if they aren't the built-in ones.
func (m *Metadata) PlanMissingDefaults(defaults core.TopicConfig) *DefaultsSet {
	c := PlanDefaults(defaults)
	if m.defaults != nil {
		c.Settings = slices.Clone(m.defaults.settings)
	}
	builtIn := builtInDefaults().List(nil)
	migrate := m.featureLevel >= core.LevelSafeDefaults && slices.Contains(c.Settings, earlierDeliveries)
	for i, s := range defaults.List(nil) {
		at := slices.IndexFunc(c.Settings, func(set Setting) bool { return set.Key == s.Name })
		if migrate && at >= 0 && slices.Contains(unsafeDefaults, c.Settings[at]) {
			c.Settings[at].Value = s.Value
		}
		if core.TopicKeyLevel(s.Name) == core.LevelTiering && m.featureLevel >= core.LevelTiering &&
			s.Value != builtIn[i].Value && at < 0 {
			c.Settings = append(c.Settings, Setting{s.Name, s.Value})
		}
	}
	if m.defaults != nil && slices.Equal(c.Settings, m.defaults.settings) {
		return nil
	}
	sortSettings(c.Settings)
	return c
}

// Defaults returns the settings that apply unless a topic overrides them.
func (m *Metadata) Defaults() core.TopicConfig {
	if m.defaults != nil {
		return m.defaults.config
	}
	return m.localDefaults()
}

// clusterDefaults are defaults that all nodes share.
type clusterDefaults struct {
	settings []Setting
	config   core.TopicConfig
}

func (m *Metadata) defaultsSet(c *DefaultsSet, change *Change) {
	m.retention, m.configErrors = nil, nil
	m.defaults = m.readDefaults(c.Settings)
	m.configure()
	change.Defaults = true
}

// configure recomputes the configuration of every topic.
func (m *Metadata) configure() {
	for _, topic := range m.byName.all {
		after := *topic
		after.Config = m.config(&after)
		m.topicPut(&after, topic.Config.Queue.DeadLetterTopic)
	}
}

// readDefaults applies the settings that this build knows on top of the built-in defaults. It
// ignores the node's configuration, because all nodes must get the same result.
func (m *Metadata) readDefaults(settings []Setting) *clusterDefaults {
	values := putSettings(map[string]string{}, settings)
	builtIn := builtInDefaults()
	if slices.Contains(settings, earlierDeliveries) {
		builtIn.Queue.JitterPercent = 0 // as older nodes behave
	}
	return &clusterDefaults{settings, m.allowedConfig("cluster defaults", values, builtIn)}
}

// builtInDefaults returns the built-in defaults, which are the same on every machine.
func builtInDefaults() core.TopicConfig {
	c := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	return c.TopicDefaults()
}
