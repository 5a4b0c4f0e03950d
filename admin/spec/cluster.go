package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Cluster is a wanted state of topics, cron schedules and queue groups, as a file spells it. Pruning
// leaves alone what belongs in a nil map.
type Cluster struct {
	Topics map[string]Topic `json:"topics,omitempty"`
	// Queues are topics that also get the settings, the dead-letter topic and the group of pulsectl queue create.
	Queues map[string]Topic `json:"queues,omitempty"`
	Groups map[string]Group `json:"groups,omitempty"`
}

// Topic is a topic. If Partitions or Replicas is nil, a new topic gets the broker's default, and an
// existing one keeps its number.
type Topic struct {
	Partitions *uint32             `json:"partitions,omitempty"`
	Replicas   *uint16             `json:"replicas,omitempty"`
	Config     map[string]string   `json:"config,omitempty"`
	Schedules  map[string]Schedule `json:"schedules,omitempty"`

	path path
}

// Group is a queue group with the topics on which it has started.
type Group struct {
	Topics []string          `json:"topics,omitempty"`
	Config map[string]string `json:"config,omitempty"`

	path    path
	implied bool // the file lists a queue of this name, and no group for it
}

// path is the sequence of keys that leads to a value in the file. List items count from 1.
type path []string

func (p path) to(keys ...string) path { return slices.Concat(p, keys) }

// Problem is a reason why a wanted state cannot be applied.
type Problem struct {
	Path []string // the keys that lead to the cause in the file; list items count from 1
	Text string
}

type problems []Problem

func (p *problems) add(at path, format string, args ...any) {
	*p = append(*p, Problem{at, fmt.Sprintf(format, args...)})
}

const keyDeadLetter = proto.TopicConfigDeadLetterTopic

// expand returns a copy in which the queues have become topics and groups, and each entry has its path.
func (c Cluster) expand(found *problems) Cluster {
	all := Cluster{Topics: map[string]Topic{}, Groups: map[string]Group{}}
	for name, t := range c.Topics {
		t.path = path{"topics", name}
		all.Topics[name] = t
	}
	for name, g := range c.Groups {
		g.path = path{"groups", name}
		all.Groups[name] = g
	}
	for _, name := range sortedKeys(c.Queues) {
		if _, twice := c.Topics[name]; twice {
			found.add(path{"queues", name}, "%s is also under topics; remove one of them", name)
			continue
		}
		all.addQueue(name, c.Queues[name])
	}
	return all
}

// addQueue adds what Admin.CreateQueue would create, except for the parts that c already has.
func (c *Cluster) addQueue(name string, t Topic) {
	t.path = path{"queues", name}
	var groups []string
	for _, group := range sortedKeys(c.Groups) {
		if slices.Contains(c.Groups[group].Topics, name) {
			groups = append(groups, group)
		}
	}
	config := map[string]string{
		proto.TopicConfigQueueMaxDeliveries:        pulsemq.QueueDefaultAttempts,
		proto.TopicConfigQueueBackoffMs:            pulsemq.QueueDefaultBackoff,
		proto.TopicConfigQueueBackoffJitterPercent: pulsemq.QueueDefaultJitterPercent,
		proto.TopicConfigRetentionUnfinished:       pulsemq.QueueDefaultRetentionUnfinished,
		proto.TopicConfigQueueGroups:               cmp.Or(strings.Join(groups, ","), name),
		keyDeadLetter:                              name + ".dead",
	}
	maps.Copy(config, t.Config)
	t.Config = config
	c.Topics[name] = t
	if _, listed := c.Topics[name+".dead"]; !listed && config[keyDeadLetter] == name+".dead" {
		c.Topics[name+".dead"] = Topic{Partitions: new(uint32(1)), Replicas: t.Replicas, path: t.path,
			Config: map[string]string{proto.TopicConfigRetentionMs: pulsemq.QueueDefaultDeadLetterRetention}}
	}
	if len(groups) > 0 { // a second group would run every job again
		return
	}
	g, listed := c.Groups[name]
	if !listed {
		g.path = t.path
	}
	g.Topics, g.implied = append(slices.Clip(g.Topics), name), !listed
	c.Groups[name] = g
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// valueOf returns 0 for a number that the file leaves out.
func valueOf[N uint16 | uint32](n *N) N {
	if n == nil {
		return 0
	}
	return *n
}
