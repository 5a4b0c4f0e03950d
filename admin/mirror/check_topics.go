package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const (
	keyTiered = "remote.storage.enable"
	// kafkaBatchOverhead is how far Kafka's default max.message.bytes is above 1 MiB.
	kafkaBatchOverhead = 12
)

var oldFormat = regexp.MustCompile(`^0\.(8|9|10)\b`)

// compareTopic checks whether the destination would accept a topic, and then compares its settings.
func (c *check) compareTopic(ctx context.Context, t sourceTopic) {
	if c.options.Topics.isInternal(t.name) {
		c.add(Warning, "topic", t.name, "The mirror leaves out names that begin with __.", "To copy the topic, name it with --topic.")
		return
	}
	if c.failed(t.err, "topic", t.name, "describe the source's topic", "Describe on the topic") {
		return
	}
	settings, err := c.readSettings(ctx, kmsg.ConfigResourceTypeTopic, t.name)
	c.failed(err, "topic", t.name, "read the topic's settings", "DescribeConfigs on the source's topic")
	source := settings.values()
	if _, has := source[keyDeadLetter]; has {
		c.failed(c.source.notePulseMQ(ctx), "cluster", "", "read the source's feature level", "access to the source")
	}
	replicas, here := c.tryTopic(ctx, t, source)
	for key, value := range c.options.Config {
		here[key] = value
		delete(settings, key)
	}
	c.results.Lock()
	c.replicas[t.name], c.tiered[t.name] = replicas, here[keyTiered] == "true"
	c.results.Unlock()
	if replicas < t.replicas || replicas == 2 {
		c.add(Warning, "topic", t.name, fmt.Sprintf("The replication factor is %d at the source and %d here. PulseMQ needs 3 to survive a failure.", t.replicas, replicas),
			"Add nodes, or mirror with --replicas.")
	}
	c.compareSettings(t.name, settings, here, replicas)
}

// tryTopic returns the replication factor that a topic has or would get, and its settings as far as they are known.
func (c *check) tryTopic(ctx context.Context, t sourceTopic, source map[string]string) (replicas int, settings map[string]string) {
	ctx, cancel := c.request(ctx)
	defer cancel()
	replicas, settings = t.replicas, map[string]string{keyTiered: c.here.settings[keyTiered]}
	d, err := c.admin.DescribeTopic(ctx, t.name)
	if err == nil {
		c.tryExisting(ctx, t, &d)
		return int(d.Replicas), settingsOf(&d)
	}
	if errors.Is(err, pulsemq.ErrUnknownTopic) {
		spec := c.topicSpec(&topic{name: t.name}, source, len(t.leaders))
		spec.ValidateOnly = true
		var created pulsemq.TopicCreated
		if created, err = c.admin.CreateTopic(ctx, spec); err == nil {
			return int(created.Replicas), settings
		}
	}
	if lasting(err) && !errors.Is(err, pulsemq.ErrNotAllowed) {
		c.add(Critical, "topic", t.name, "The destination would reject the topic: "+errorText(err),
			"Change --config or --replicas, or use --exclude-topic.")
	} else {
		c.failed(err, "topic", t.name, "ask whether the destination would accept the topic", "manage on the destination's topic")
	}
	return replicas, settings
}

// tryExisting checks whether a mirror can use a topic that the destination already has.
func (c *check) tryExisting(ctx context.Context, t sourceTopic, d *pulsemq.TopicDescription) {
	id, mayTakeOver := storedIn(d).sourceID, stateOf(d) == StateSkipped || isDemoted(d)
	var err error
	if mayTakeOver {
		if err = c.checkTakeover(ctx, t, d); lasting(err) && c.wasContinued(ctx, d) {
			err = nil
		}
	}
	if err != nil && !errors.Is(err, errOrdinary) {
		c.add(Critical, "topic", t.name, "The mirror can't continue the destination's topic: "+errorText(err), "Fix that, or use --exclude-topic.")
	} else if err != nil || !mayTakeOver && id != "" && id != t.id.String() {
		c.add(Critical, "topic", t.name, "The destination already has another topic with this name.",
			"Use --exclude-topic, or back up that topic and then delete it.")
	} else if stateOf(d) == StateMirroring {
		c.compareOldestMessages(ctx, t, d)
	}
}

// compareOldestMessages reports a gap. It is only a warning if it blocks no promotion, as before a switch has begun.
func (c *check) compareOldestMessages(ctx context.Context, t sourceTopic, d *pulsemq.TopicDescription) {
	severity, err := Critical, c.checkGap(ctx, t, d)
	if err == nil && c.source.isPulseMQ.Load() {
		severity, err = Warning, c.findGap(ctx, t, d, true)
	}
	if errors.As(err, &permanent{}) {
		c.add(severity, "topic", t.name, "A switch to the destination would lose messages: "+errorText(err), "Fix that before you switch sites.")
	} else {
		c.failed(err, "topic", t.name, "compare the topic's oldest messages", "Describe on the source's topic and its groups")
	}
}

func (c *check) compareSettings(topic string, settings sourceSettings, here map[string]string, replicas int) {
	source := settings.values()
	wanted := wantedSettings(source)
	batchMax, _ := core.ParseSize(c.here.settings["producer.max-batch-bytes"])
	for key, value := range source {
		warn := func(text, advice string) {
			c.add(Warning, "topic", topic, fmt.Sprintf("%s=%s: %s", key, value, text), advice)
		}
		switch n := number(value); key {
		case "compression.type":
			if compresses(value) {
				warn("PulseMQ stores batches as they are sent, so the topic may need more space.", "Turn on compression in its producers.")
			}
		case "max.message.bytes":
			if n > core.BatchBytesMax {
				warn("PulseMQ accepts at most 16 MiB, and a larger message stops the mirror.",
					"Set producer.max-batch-bytes=16MiB, and keep the producers' batches below that.")
			} else if batchMax > 0 && n > int64(batchMax)+kafkaBatchOverhead {
				warn("A message above "+batchMax.String()+" stops the mirror if the destination has too little memory for it.",
					"Raise the destination's producer.max-batch-bytes, which reserves that memory.")
			}
		case "message.format.version":
			if oldFormat.MatchString(value) {
				c.add(Critical, "topic", topic, key+"="+value+": PulseMQ doesn't convert message formats from before Kafka 0.11.",
					"Copy the topic with MirrorMaker, and upgrade its clients.")
			}
		case "message.timestamp.before.max.ms", "message.timestamp.difference.max.ms":
			if n != math.MaxInt64 {
				warn("PulseMQ accepts old timestamps.", "Validate them in the application.")
			}
		case "message.timestamp.after.max.ms":
			if ours := c.here.settings["topics.timestamp-ahead-max"]; limitOf(keyAhead, wanted[keyAhead]) < limitOf(keyAhead, ours) {
				warn("The mirror doesn't lower the destination's limit, which is "+ours+".", "Set "+keyAhead+" after the cutover.")
			}
		case "min.insync.replicas":
			if settings.chosen(key) && n > int64(replicas/2+1) {
				warn(fmt.Sprintf("PulseMQ acknowledges a write once a majority has it, which is %d here.", replicas/2+1), "Use more replicas.")
			}
		case "unclean.leader.election.enable":
			if value == "true" {
				warn("PulseMQ keeps a partition offline until a majority of its replicas is back.", "If they are lost, use pulsectl cluster abandon.")
			}
		case keyTiered:
			if value == "true" && here[key] != "true" {
				warn("The copy would be on local disks, and this check can't measure the source's bucket.",
					"Set up tiered storage, and mirror with --config remote.storage.enable=true.")
			}
		default:
			ours, isCopied := wanted[key]
			if isCopied && ours != value && fmt.Sprint(n) == value && n >= 0 && n < math.MaxInt64 {
				warn("The nearest value that PulseMQ allows is "+ours+".", "Accept that, or choose another value with --config.")
			} else if !isCopied && settings[key].Source == kmsg.ConfigSourceDynamicTopicConfig && !core.IsMirrorSetting(key) {
				uncopiedSetting(key, value, here, warn)
			}
		}
	}
}

// uncopiedSetting describes one of a topic's overrides that the mirror leaves behind.
func uncopiedSetting(key, value string, here map[string]string, warn func(text, advice string)) {
	config, errs := core.ParseTopicConfig(map[string]string{key: value}, core.TopicConfig{})
	list := config.List(nil)
	switch i := slices.IndexFunc(list, func(s core.TopicSetting) bool { return s.Name == key }); {
	case i >= 0:
		if len(errs) > 0 || list[i].Value != here[key] {
			warn("The mirror doesn't copy this setting.", "If you need it, set it with pulsectl topic alter once the topic exists.")
		}
	case strings.HasPrefix(key, "compression."): // compression.type has its own warning
	case slices.Contains(core.KafkaSettingNames, key):
		warn("This setting has no effect in PulseMQ.", "Check that nothing relies on it.")
	default:
		warn("PulseMQ doesn't have this setting.", "Check that nothing relies on it, and remove it from your topic definitions.")
	}
}
