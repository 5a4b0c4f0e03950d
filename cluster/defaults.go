package cluster

import (
	"github.com/pulsemq/pulsemq/core"
)

// DefaultsSet makes the topics' defaults those of the cluster. Until then each node takes its own,
// and a topic's durability would change with its leader.
type DefaultsSet struct {
	Settings []Setting // one for each topic key, in ascending order
}

func (*DefaultsSet) kind() uint8              { return kindDefaultsSet }
func (c *DefaultsSet) append(b []byte) []byte { return appendSettings(b, c.Settings) }
func (c *DefaultsSet) decode(r *reader)       { c.Settings = r.settings() }

// PlanDefaults is the command that gives the cluster a node's defaults.
func PlanDefaults(defaults core.TopicConfig) *DefaultsSet {
	c := &DefaultsSet{}
	for _, s := range defaults.List(nil) {
		// Later keys have fixed defaults, and older nodes do not know them.
		if core.TopicKeyLevel(s.Name) <= core.LevelCluster {
			c.Settings = append(c.Settings, Setting{s.Name, s.Value})
		}
	}
	sortSettings(c.Settings)
	return c
}

// Defaults hold for topics that do not say otherwise.
func (m *Metadata) Defaults() core.TopicConfig {
	if m.defaults != nil {
		return m.defaults.config
	}
	return m.options.Defaults
}

// clusterDefaults are defaults that all nodes share.
type clusterDefaults struct {
	settings []Setting
	config   core.TopicConfig
}

func (m *Metadata) defaultsSet(c *DefaultsSet, change *Change) {
	m.faults = nil
	m.defaults = m.readDefaults(c.Settings)
	m.configure()
	change.Defaults = true
}

// configure works out the configuration of every topic anew.
func (m *Metadata) configure() {
	m.byName.all(func(_ string, topic *core.Topic) bool {
		after := *topic
		after.Config = m.config(&after)
		m.topicPut(&after, topic.Config.Queue.DeadLetterTopic)
		return true
	})
}

// readDefaults takes what this build knows, over defaults that no node's configuration has changed:
// all have to come to the same.
func (m *Metadata) readDefaults(settings []Setting) *clusterDefaults {
	base := builtDefaults()
	values := make(map[string]string, len(settings))
	for _, s := range settings {
		values[s.Key] = s.Value
	}
	return &clusterDefaults{settings, m.allowedConfig("cluster defaults", values, base)}
}

// builtDefaults are what the program brings, on any machine.
func builtDefaults() core.TopicConfig {
	c := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	return c.TopicDefaults()
}
