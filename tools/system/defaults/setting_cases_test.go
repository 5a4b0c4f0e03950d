package defaults

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// An edit is a change of settings, as pulsectl's --config takes them, separated by spaces. "-KEY" resets a setting.
type edit struct {
	text  string
	on    []string // the fixtures that it is tried on
	risky bool     // see change
}

var (
	queues    = []string{"$jobs", "$plain", "$ordered"}
	allTopics = []string{"$log", "$table", "$jobs", "$jobs.dead", "$plain", "$ordered"}
)

// harmless returns edits that must succeed without a confirmation.
func harmless(on string, texts ...string) (edits []edit) {
	for _, text := range texts {
		edits = append(edits, edit{text: text, on: []string{on}})
	}
	return edits
}

var topicEdits = slices.Concat([]edit{
	{"partitions=4", []string{"$log", "$table", "$jobs", "$ordered"}, true},
	{"retention.ms=1s", allTopics, true},
	{"retention.ms=1s retention.strict=true", []string{"$log", "$jobs"}, true},
	{"retention.ms=1s retention.unfinished=delete", queues, true},
	{"retention.bytes=1MiB", []string{"$jobs", "$plain"}, true},
	{"message.ttl.ms=1s", slices.Concat(allTopics, []string{"$later"}), true},
	{"cleanup.policy=compact segment.ms=1s max.compaction.lag.ms=1ms", []string{"$log", "$jobs", "$plain"}, true},
	{"cleanup.policy=compact,delete retention.ms=1s", []string{"$table"}, true},
	{"dead.letter.topic=$scratch", []string{"$jobs", "$plain"}, true},
	{"dead.letter.topic=$scratch queue.expired=dead-letter message.ttl.ms=1s", []string{"$jobs"}, true},
	{"-dead.letter.topic", []string{"$jobs"}, true},
	{"queue.max.deliveries=1", []string{"$jobs", "$plain"}, true},
	{"queue.priorities=2", []string{"$jobs", "$ordered"}, true},
	{"durability=none", []string{"$jobs"}, true},
},
	harmless("$log", "flush.ms=1s", "flush.bytes=1MiB", "segment.bytes=1MiB", "max.message.bytes=1KiB", "message.timestamp.type=append",
		"message.timestamp.ahead.max.ms=1s", "compression.validate=true", "producer.overload=reject", "dedup.window.ms=0s"),
	harmless("$log", "dead.letter.former.sources=$new"),
	harmless("$table", "min.compaction.lag.ms=1h", "delete.retention.ms=2d"),
	harmless("$jobs", "queue.window.max=100", "queue.ack.timeout.ms=1m", "queue.backoff.ms=1s", "queue.backoff.jitter.percent=50",
		"queue.attempts=relaxed", "queue.groups=$jobs,$new", "queue.error.max.bytes=16", "queue.failures.max=32"),
)

var groupEdits = slices.Concat([]edit{
	{"order=none", []string{"$ordered"}, true},
	{"order=key", []string{"$jobs"}, true},
	{"filter=header.type=refund", queues, true},
	{"filter=header.type=refund filter.backlog=drop", queues, true},
	{"dead.letter.topic=$scratch", []string{"$jobs", "$plain"}, true},
	{"queue.max.deliveries=1", []string{"$jobs", "$plain"}, true},
},
	harmless("$jobs", "max.in.flight=100", "max.rate=1000", "key.max.in.flight=100", "key.max.rate=1000", "paused=true",
		"breaker.failure.percent=100", "breaker.deliveries=100", "breaker.pause.ms=1s", "queue.backoff.ms=1s", "queue.backoff.jitter.percent=50"),
)

// parse returns the settings that an edit sets and resets, and the number of partitions if it changes that.
func (e edit) parse() (set map[string]string, unset []string, partitions int) {
	set, unset = map[string]string{}, []string{}
	for word := range strings.FieldsSeq(e.text) {
		key, value, _ := strings.Cut(word, "=")
		if reset, ok := strings.CutPrefix(key, "-"); ok {
			unset = append(unset, reset)
		} else if key == "partitions" {
			_, _ = fmt.Sscan(value, &partitions) // the table has valid numbers
		} else {
			set[key] = value
		}
	}
	return set, unset, partitions
}

// flags returns the edit as flags of pulsectl.
func (e edit) flags() string {
	var flags strings.Builder
	for word := range strings.FieldsSeq(e.text) {
		if reset, ok := strings.CutPrefix(word, "-"); ok {
			flags.WriteString(" --unset " + reset)
		} else if strings.HasPrefix(word, "partitions=") {
			flags.WriteString(" --" + word)
		} else {
			flags.WriteString(" --config " + word)
		}
	}
	return flags.String()
}

// fixtureSettings has the settings of fixtures that a cluster file must repeat in order to keep them.
var fixtureSettings = map[string]map[string]string{
	"$table":     {"cleanup.policy": "compact"},
	"$jobs":      {"dead.letter.topic": "$jobs.dead", "retention.unfinished": "reject-producers"},
	"$ordered":   {"dead.letter.topic": "$ordered.dead", "retention.unfinished": "reject-producers"},
	"$jobs.dead": {"retention.ms": "30d"},
}

// ofTopic returns the edit as a change of a topic.
func (e edit) ofTopic(topic string) change {
	set, unset, partitions := e.parse()
	config := map[string]string{}
	maps.Copy(config, fixtureSettings[topic])
	maps.Copy(config, set)
	maps.DeleteFunc(config, func(key, _ string) bool { return slices.Contains(unset, key) })
	entry, body := map[string]any{"config": config}, map[string]any{"set": set, "unset": unset}
	if partitions > 0 {
		entry["partitions"], body["partitions"] = partitions, partitions
	}
	c := change{risky: e.risky, flood: set["retention.bytes"] != "", calls: []call{
		call("pulsectl topic alter " + topic + e.flags()),
		withJSON(`apply {"topics": {%q: %s}}`, topic, entry),
		withJSON("PATCH /topics/%s %s", topic, body),
		withJSON("Admin.AlterTopic %q, %s", topic, body),
	}}
	c.done = effect{call(fmt.Sprintf("Admin.DescribeTopic %q", topic)), fmt.Sprintf(`"Number":%d`, max(partitions, 1)-1)}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		c.done.want = fmt.Sprintf(`"Key":%q,"Value":"[^"]*","Source":1`, key)
	}
	for _, key := range unset {
		c.done.want = fmt.Sprintf(`"Key":%q,"Value":"[^"]*","Source":0`, key)
	}
	return c
}

// ofGroup returns the edit as a change of a queue group.
func (e edit) ofGroup(group string) change {
	set, _, _ := e.parse()
	config := maps.Clone(set)
	if group == "$ordered" && config["order"] == "" {
		config["order"] = "key"
	}
	c := change{risky: e.risky, calls: []call{
		call("pulsectl queue alter " + group + e.flags()),
		withJSON("PATCH /groups/%s/settings %s", group, map[string]any{"set": set}),
		withJSON("Admin.AlterQueue %q, %s", group, map[string]any{"set": set}),
	}}
	if set["paused"] == "" { // a file can't pause a group
		c.calls = append(c.calls, withJSON(`apply {"groups": {%q: %s}}`, group, map[string]any{"topics": []string{group}, "config": config}))
	}
	key := slices.Min(slices.Collect(maps.Keys(set)))
	c.done = effect{call(fmt.Sprintf("Admin.QueueConfig %q", group)), fmt.Sprintf(`"Key":%q,"Value":"[^"]*","Changed":%t`, key, set[key] != "none")}
	return c
}

func withJSON(format, name string, value any) call {
	text, _ := json.Marshal(value) // maps of strings and numbers always encode
	return call(fmt.Sprintf(format, name, text))
}

// settingChanges returns each edit on each of its fixtures.
func settingChanges() (changes []change) {
	for _, e := range topicEdits {
		for _, topic := range e.on {
			changes = append(changes, e.ofTopic(topic))
		}
	}
	for _, e := range groupEdits {
		for _, group := range e.on {
			changes = append(changes, e.ofGroup(group))
		}
	}
	return changes
}
