package core

import (
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// QueueGroupsConfiguredMax limits the groups with settings, so that all fit in one response.
	QueueGroupsConfiguredMax = 2_000

	// QueueLimitMax is the highest limit for a group's records in flight or deliveries per second.
	QueueLimitMax = 10_000_000
)

// QueueGroup is a queue group's entry in the metadata. It is immutable.
type QueueGroup struct {
	Name   string
	Config QueueGroupConfig
	// Overrides are the settings given for this group; the rest are defaults.
	Overrides map[string]string
}

// QueueGroupConfig is the effective configuration of a queue group. A limit that is not set is
// CountUnlimited or RateUnlimited.
type QueueGroupConfig struct {
	Filter         string // the text of a QueueFilter
	FilterBacklog  int    // FilterBacklogKeep or FilterBacklogDrop
	Paused         bool
	Order          int // QueueOrderNone or QueueOrderKey
	InFlightMax    int
	RateMax        Rate
	KeyInFlightMax int
	KeyRateMax     Rate

	BreakerPercent    int // -1: there is no circuit breaker
	BreakerDeliveries int
	BreakerPause      time.Duration

	Retry GroupRetryPolicy
}

// The delivery orders of a queue group.
const (
	QueueOrderNone = iota
	QueueOrderKey
)

// What a change of a group's filter does to the waiting jobs that no longer match.
const (
	FilterBacklogKeep = iota
	FilterBacklogDrop
)

// QueueGroupDefaults returns the configuration of a group without settings.
func QueueGroupDefaults() QueueGroupConfig {
	return QueueGroupConfig{InFlightMax: CountUnlimited, RateMax: RateUnlimited,
		KeyInFlightMax: CountUnlimited, KeyRateMax: RateUnlimited,
		BreakerPercent: -1, BreakerDeliveries: 20, BreakerPause: 10 * time.Second}
}

// HasBreaker reports whether the group has a circuit breaker.
func (c *QueueGroupConfig) HasBreaker() bool { return c.BreakerPercent > 0 }

// Coordinated reports whether the group has a limit or circuit breaker that spans its partitions.
func (c *QueueGroupConfig) Coordinated() bool {
	return c.InFlightMax != CountUnlimited || c.RateMax != RateUnlimited || c.HasBreaker()
}

// LimitsKeys reports whether key.max.rate or key.max.in.flight is set.
func (c *QueueGroupConfig) LimitsKeys() bool {
	return c.KeyRateMax != RateUnlimited || c.KeyInFlightMax != CountUnlimited
}

// Level is the lowest feature level at which a group may have this configuration.
func (c *QueueGroupConfig) Level() Level {
	for _, rate := range []Rate{c.RateMax, c.KeyRateMax} {
		if rate != RateUnlimited && rate%PerSecond != 0 {
			return LevelSafeguards
		}
	}
	return LevelQueues
}

// QueueGroupKey declares one configuration key of a queue group.
type QueueGroupKey struct {
	Name string
	Domain
	Doc   string
	field func(*QueueGroupConfig) any
}

// Level returns the lowest feature level at which every node knows the key.
func (k QueueGroupKey) Level() Level {
	if k.Name == "filter.backlog" {
		return LevelOperations
	}
	if k.Name == "filter" || k.OverridesTopic() {
		return LevelJobs
	}
	return LevelQueues
}

// OverridesTopic reports whether the key overrides the topic setting with the same name.
func (k QueueGroupKey) OverridesTopic() bool {
	_, overrides := k.field(new(QueueGroupConfig)).(overridingField)
	return overrides
}

// Value returns the key's value in c, in configuration syntax.
func (k QueueGroupKey) Value(c QueueGroupConfig) string {
	field := k.field(&c)
	if o, overrides := field.(overridingField); overrides {
		var set *bool
		if set, field = o.fields(); !*set {
			return FollowTopic
		}
	}
	return k.format(load(field))
}

// apply parses text and stores it in c, in which the key must have its default.
func (k QueueGroupKey) apply(c *QueueGroupConfig, text string) error {
	field := k.field(c)
	o, overrides := field.(overridingField)
	if overrides && strings.TrimSpace(text) == FollowTopic {
		return nil
	}
	v, err := k.parse(text)
	if err != nil {
		return err
	}
	if overrides {
		var set *bool
		set, field = o.fields()
		*set = true
	}
	store(field, v)
	return nil
}

var (
	queueLimitDomain = Domain{Kind: KindCount, Min: 1, Max: QueueLimitMax, Unlimited: true}
	queueRateDomain  = Domain{Kind: KindRate, Min: int64(PerDay),
		Max: int64(QueueLimitMax * PerSecond), Unlimited: true}
)

var queueGroupKeys = []QueueGroupKey{
	{"order", Domain{Kind: KindChoice, Choices: []string{"none", "key"}},
		"Delivery order. With `key`, a job waits until all earlier jobs with its key are acked or have failed permanently.",
		func(c *QueueGroupConfig) any { return &c.Order }},
	{"max.in.flight", queueLimitDomain,
		"Maximum number of jobs in flight across all workers.",
		func(c *QueueGroupConfig) any { return &c.InFlightMax }},
	{"max.rate", queueRateDomain,
		"Maximum rate of deliveries across all workers, including retries.",
		func(c *QueueGroupConfig) any { return &c.RateMax }},
	{"key.max.in.flight", queueLimitDomain,
		"Maximum number of jobs with the same key that are in flight or waiting for a retry. With `order=key`, this is 1.",
		func(c *QueueGroupConfig) any { return &c.KeyInFlightMax }},
	{"key.max.rate", queueRateDomain,
		"Maximum rate of deliveries for one key, including retries.",
		func(c *QueueGroupConfig) any { return &c.KeyRateMax }},
	{"paused", Domain{Kind: KindBool},
		"Stop delivering jobs. Workers can still ack or nack the jobs that they already have.",
		func(c *QueueGroupConfig) any { return &c.Paused }},
	{"breaker.failure.percent", Domain{Kind: KindCount, Min: 1, Max: 100, Off: true},
		"Percentage of deliveries that must fail for the circuit breaker to open and stop deliveries.",
		func(c *QueueGroupConfig) any { return &c.BreakerPercent }},
	{"breaker.deliveries", Domain{Kind: KindCount, Min: 1, Max: QueueLimitMax},
		"Sample size of the circuit breaker: how many finished deliveries it uses to calculate the failure percentage.",
		func(c *QueueGroupConfig) any { return &c.BreakerDeliveries }},
	{"breaker.pause.ms", inMillis(durationRange(100*time.Millisecond, Day)),
		"How long an open circuit breaker waits before it tries a single delivery.",
		func(c *QueueGroupConfig) any { return &c.BreakerPause }},
	{"filter", queueFilterDomain,
		"Which messages are jobs for the group, by key or header, such as `key=order.* or header.type=refund`. The group skips all other messages. If this is empty, every message is a job.",
		func(c *QueueGroupConfig) any { return &c.Filter }},
	{"queue.max.deliveries", deliveriesDomain,
		"Maximum number of attempts for a job in this group. By default, the topic's setting applies.",
		func(c *QueueGroupConfig) any { return &c.Retry.deliveriesMax }},
	{"queue.backoff.ms", backoffDomain,
		"Delays before a job that failed in this group is retried. The last delay repeats. By default, the topic's setting applies.",
		func(c *QueueGroupConfig) any { return &c.Retry.backoff }},
	{"queue.backoff.jitter.percent", jitterDomain,
		"Maximum random increase of a nacked job's backoff in this group, in percent. By default, the topic's setting applies.",
		func(c *QueueGroupConfig) any { return &c.Retry.jitterPercent }},
	{"dead.letter.topic", deadLetterDomain,
		"Topic that receives the jobs that have failed permanently in this group. It must exist and must not be compacted. If this is empty, the group has no dead-letter topic. By default, the topic's setting applies.",
		func(c *QueueGroupConfig) any { return &c.Retry.deadLetterTopic }},
	{"filter.backlog", Domain{Kind: KindChoice, Choices: []string{"keep", "drop"}},
		"What happens to the waiting jobs that an earlier filter selected and the current one does not. With `keep`, they still run. With `drop`, the group skips them. The next change of `filter` resets this setting.",
		func(c *QueueGroupConfig) any { return &c.FilterBacklog }},
}

// QueueGroupKeys returns the declarations in the order in which they are listed.
func QueueGroupKeys() []QueueGroupKey { return slices.Clone(queueGroupKeys) }

// QueueGroupKeyNames returns the names of the queue group keys.
func QueueGroupKeyNames() (names []string) {
	for _, key := range queueGroupKeys {
		names = append(names, key.Name)
	}
	return names
}

// ParseQueueGroup applies the given settings to the defaults. Settings that equal their default are
// not kept, so a group that was paused and resumed uses no space.
func ParseQueueGroup(name string, given map[string]string) (*QueueGroup, ConfigErrors) {
	g := &QueueGroup{Name: name, Config: QueueGroupDefaults(), Overrides: map[string]string{}}
	var errs ConfigErrors
	names := QueueGroupKeyNames()
	for _, name := range slices.Sorted(maps.Keys(given)) {
		at := slices.Index(names, name)
		if at < 0 && slices.Contains(TopicKeyNames(), name) {
			errs = append(errs, ConfigError{Key: name,
				Problem: "this is a topic setting, which applies to all of the topic's groups: use pulsectl topic alter"})
			continue
		} else if at < 0 {
			errs = append(errs, ConfigError{Key: name, Problem: "unknown queue group setting" +
				didYouMean(name, names, "the settings are "+strings.Join(names, ", "))})
			continue
		}
		key := queueGroupKeys[at]
		if err := key.apply(&g.Config, given[name]); err != nil {
			errs = append(errs, ConfigError{Key: name, Value: given[name], Problem: err.Error()})
			continue
		}
		if value := key.Value(g.Config); value != key.Value(QueueGroupDefaults()) {
			g.Overrides[name] = value
		}
	}
	return g, errs
}
