package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// These checks compare what a standby has now with its PulseMQ source, which shows what a failover would change.

const mirrorAdvice = "Check that pulsectl mirror run is running and selects it."

// checkStandbyTopics compares the selected topics with their mirrors.
func (c *check) checkStandbyTopics(ctx context.Context, selected []sourceTopic) {
	topics := slices.DeleteFunc(slices.Clone(selected), func(t sourceTopic) bool {
		return t.err != nil || c.options.Topics.isInternal(t.name)
	})
	eachInParallel(parallelMax, topics, func(t sourceTopic) { c.checkMirror(ctx, t) })
	c.checkScheduled(ctx, topics)
	if len(c.mirrors) > 0 { // otherwise the mirror has not been started
		c.checkTopicNames(ctx, selected)
	}
}

// checkTopicNames finds the selected topics that only one of the clusters has.
func (c *check) checkTopicNames(ctx context.Context, topics []sourceTopic) {
	listed, err := within(ctx, c.Mirror, c.admin.ListTopics)
	if c.standbyFailed(err, "topic", "", "list the destination's topics", "operate on the destination") {
		return
	}
	onlyHere := map[string]bool{}
	for _, t := range listed {
		onlyHere[t.Name] = true
	}
	for _, t := range topics {
		if !onlyHere[t.name] && !c.options.Topics.isInternal(t.name) {
			c.add(Critical, "topic", t.name, "The destination lacks the topic.", mirrorAdvice)
		}
		delete(onlyHere, t.name)
	}
	eachInParallel(parallelMax, slices.Collect(maps.Keys(onlyHere)), func(name string) {
		if !c.options.Topics.Has(name) || c.options.Topics.isInternal(name) || core.TopicReserved(name) {
			return
		}
		ctx, cancel := c.request(ctx)
		defer cancel()
		if d, err := c.admin.DescribeTopic(ctx, name); err == nil && stateOf(&d) == StateMirroring {
			c.add(Warning, "topic", name, "Only the destination has the mirrored topic.", "This may be the only copy. If it was deleted at the source on purpose, back it up, and delete it here too.")
		}
	})
}

// checkMirror compares a topic with its mirror, if it has one. compareTopic reports what can't be read.
func (c *check) checkMirror(ctx context.Context, t sourceTopic) {
	ctx, cancel := c.request(ctx)
	defer cancel()
	d, err := c.admin.DescribeTopic(ctx, t.name)
	if id := storedIn(&d).sourceID; err != nil || stateOf(&d) != StateMirroring || id != "" && id != t.id.String() {
		return
	}
	settings, _ := c.readSettings(ctx, kmsg.ConfigResourceTypeTopic, t.name)
	c.results.Lock()
	c.mirrors[t.name] = true
	c.failback[t.name] = roleIn(settings.values(), t.id, d.ID).returning
	c.results.Unlock()
	c.compareMirror(t, settings, &d)
}

func (c *check) compareMirror(t sourceTopic, settings sourceSettings, d *pulsemq.TopicDescription) {
	if len(d.Partitions) != len(t.leaders) {
		c.add(Critical, "topic", t.name, fmt.Sprintf("The partition count is %d at the source and %d here, so keys would move to other partitions.",
			len(t.leaders), len(d.Partitions)), "Run the mirror, or add partitions at the source.")
	}
	s := storedIn(d)
	if s.divergence != "" {
		c.add(Critical, "topic", t.name, "The copy may differ from its source: "+s.divergence, "This may be the only copy of some messages. To copy the topic again, back it up, and then delete it here.")
	}
	if problem, stopped := strings.CutPrefix(s.problem, stoppedPrefix); stopped {
		c.add(Critical, "topic", t.name, "The mirror has stopped: "+problem, "Fix that, and restart the mirror.")
	} else if problem != "" {
		c.add(Warning, "topic", t.name, "The mirror reports a problem: "+problem, "See the mirror's log.")
	}
	source := settings.values()
	wanted := wantedSettings(source)
	for _, key := range noticedKeys {
		// compareSettings reports an override, but not a default.
		if _, copied := wanted[key]; !copied && source[key] != "" && settings[key].Source != kmsg.ConfigSourceDynamicTopicConfig {
			wanted[key] = source[key]
		}
	}
	for key, value := range changedSettings(wanted, d) {
		here, advice := setting(d, key).Value, "Run the mirror, which copies this setting."
		_, chosen := c.options.Config[key]
		switch {
		case chosen, here == value, key == keyAhead && limitOf(key, value) <= limitOf(key, here):
			continue
		case slices.Contains(s.own, key), s.keepHistory && slices.Contains(retentionKeys, key):
			advice = "The topic keeps its own value because of --config or --keep-history. Change it after a failover if applications rely on it."
		case !copied(key):
			advice = "If you need it, set it with pulsectl topic alter."
		}
		c.add(Warning, "topic", t.name, fmt.Sprintf("%s=%s: The destination has %s.", key, orEmpty(value), orEmpty(here)), advice)
	}
}

// noticedKeys lists the topic settings that applications notice, besides those that are copied.
var noticedKeys = []string{"durability", "compression.validate", "producer.overload"}

func orEmpty(value string) string {
	if value == "" {
		return `""`
	}
	return value
}

// checkStandbyGroup compares a group that reads a mirrored topic with its copy.
func (c *check) checkStandbyGroup(ctx context.Context, g *sourceGroup) {
	topics := map[string]bool{}
	for key := range g.commits {
		if c.mirrors[key.topic] {
			topics[key.topic] = true
		}
	}
	for topic := range topics {
		offsets, err := within(ctx, c.Mirror, func(ctx context.Context) ([]pulsemq.GroupOffset, error) {
			return c.admin.GroupOffsetsIn(ctx, g.name, topic)
		})
		if !c.standbyFailed(err, "group", g.name, "read the group's offsets at the destination", "see on the destination's group") && len(offsets) == 0 {
			c.add(Critical, "group", g.name, "The group has no offsets here in topic "+topic+".", mirrorAdvice)
		}
	}
	if g.queue && len(topics) > 0 {
		c.standbyFailed(c.checkQueueSettings(ctx, g.name), "group", g.name, "compare the queue group's settings", "see on the group in both clusters")
	}
}

func (c *check) checkQueueSettings(ctx context.Context, group string) error {
	ctx, cancel := c.request(ctx)
	defer cancel()
	source, err := c.source.describeConfigs(ctx, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group, ConfigNames: core.QueueGroupKeyNames()})
	if err != nil {
		return err
	}
	stored, err := c.admin.QueueConfig(ctx, group)
	if err != nil {
		return err
	}
	for key, value := range changedQueueSettings(source, stored) {
		if key == keyPaused {
			c.add(Warning, "group", group, fmt.Sprintf("%s=%s: The queue group has another value here.", key, value),
				"A pause is copied only after pulsectl mirror demote. If you need it, set it with pulsectl queue alter.")
			continue
		}
		c.add(Critical, "group", group, fmt.Sprintf("%s=%s: The queue group has another value here.", key, orEmpty(value)),
			"Run the mirror, or set it with pulsectl queue alter.")
	}
	return nil
}

// checkScheduled compares the topics' cron schedules, and finds delayed messages that are not being copied.
func (c *check) checkScheduled(ctx context.Context, sources []sourceTopic) {
	const action, permission = "compare the cron schedules and delayed messages", "consume on the topic in both clusters"
	var topics []*topic
	for _, t := range sources {
		topics = append(topics, &topic{name: t.name})
	}
	locations, err := within(ctx, c.Mirror, func(ctx context.Context) (map[string]location, error) {
		return c.source.scheduleTopics(ctx, topics)
	})
	c.standbyFailed(err, "topic", "", action, permission)
	eachInParallel(parallelMax, topics, func(t *topic) {
		if !c.mirrors[t.name] {
			return
		}
		if at, found := locations[t.name]; found {
			c.standbyFailed(c.compareScheduled(ctx, t, at), "topic", t.name, action, permission)
		} else if err == nil {
			c.standbyFailed(c.checkOnlyHere(ctx, t), "topic", t.name, action, permission)
		}
	})
}

func (c *check) compareScheduled(ctx context.Context, t *topic, at location) error {
	export := func(request *proto.ExportScheduledRequest) (*proto.ExportScheduledResponse, error) {
		return within(ctx, c.Mirror, func(ctx context.Context) (*proto.ExportScheduledResponse, error) {
			response := new(proto.ExportScheduledResponse)
			return response, c.source.export(ctx, at.broker, request, response)
		})
	}
	source, err := export(&proto.ExportScheduledRequest{TopicID: at.id})
	if err != nil {
		return err
	}
	pending := new(proto.ExportScheduledResponse)
	if source.EndOffset > 0 {
		pending, err = export(&proto.ExportScheduledRequest{TopicID: at.id, PositionsOnly: true,
			Selection: proto.ScheduledSelection{BelowOffset: source.EndOffset}})
		if err != nil {
			return err
		}
	}
	delayed := len(pending.Positions) > 0 || pending.More
	here, err := c.scheduledAtDestination(ctx, t)
	if err != nil {
		return err
	}
	if delayed && here.Copy.BelowOffset == 0 {
		c.add(Critical, "topic", t.name, "The destination lacks the topic's delayed messages.", mirrorAdvice)
	}
	wanted, has := schedulesByName(source), schedulesByName(here)
	for name, schedule := range wanted {
		if has[name] != schedule {
			c.add(Critical, "topic", t.name+": "+name, "The cron schedule is missing here, or differs.", mirrorAdvice)
		}
		delete(has, name)
	}
	for name := range has {
		c.add(Critical, "topic", t.name+": "+name, "Only the destination has the cron schedule.", mirrorAdvice)
	}
	return nil
}

// checkOnlyHere finds the scheduled messages of a mirror whose source has no schedule topic.
func (c *check) checkOnlyHere(ctx context.Context, t *topic) error {
	const advice = "Create those that you need at the source, and then run pulsectl mirror run once with --discard-scheduled."
	here, err := c.scheduledAtDestination(ctx, t)
	if err != nil {
		return err
	}
	severity := Warning // a migration keeps an unused topic's cron schedules
	if here.EndOffset > 0 || c.failback[t.name] {
		severity = Critical
	}
	for _, s := range here.Schedules {
		c.add(severity, "topic", t.name+": "+s.Name, "Only the destination has the cron schedule.", advice)
	}
	if here.EndOffset == 0 {
		return nil
	}
	pending, err := exportScheduled(ctx, c.scheduleTopicOf(t), proto.ScheduledSelection{BelowOffset: here.EndOffset}, true)
	if err == nil && (len(pending.Positions) > 0 || pending.More) {
		c.add(severity, "topic", t.name, "Only the destination has delayed messages.", advice)
	}
	return err
}

// schedulesByName encodes each schedule without its next run and its creator, so that equal ones have equal texts.
func schedulesByName(summary *proto.ExportScheduledResponse) map[string]string {
	encoded := map[string]string{}
	for _, s := range summary.Schedules {
		s.Message.DueMs, s.Creator = 0, ""
		encoded[s.Name] = string((&proto.ExportScheduledResponse{Schedules: []proto.RecurringSchedule{s}}).AppendTo(nil))
	}
	return encoded
}
