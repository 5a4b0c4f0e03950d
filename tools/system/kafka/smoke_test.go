package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// smokeClient is a program of the directory smoke. Each knows two verbs, for topic and group "smoke":
//
//	produce ADDRESS   with each codec, CODEC-0 to CODEC-99 to the four partitions in turn
//	consume ADDRESS   prints values and commits; at the first "rewind" it seeks to offset 0
//
// Libraries whose members cannot seek read the partition again beside the group.
type smokeClient struct {
	command  []string
	settings []string
	codecs   int  // how many it has
	repeats  bool // it hands out what it has fetched for a generation that is over
}

// withPython2023 changes a python3 command to use the clients of 2023 and the Python that they need.
func withPython2023(dir string, command []string) []string {
	return append([]string{"env", "PYTHONPATH=" + dir + "/python-2023", dir + "/python-3.11/bin/python3"},
		command[1:]...)
}

func TestSmoke(t *testing.T) {
	dir, consumer := installed(t), []string{"group.protocol=consumer"}
	python := func(client string) []string {
		return []string{"python3", "smoke/python/smoke.py", client}
	}
	python2023 := func(client string) []string {
		return withPython2023(dir, python(client))
	}
	for name, client := range map[string]smokeClient{
		"java-2.8":            {java(t, "clients-2.8", "Smoke"), nil, 5, false},
		"java-3.9":            {java(t, "clients-3.9", "Smoke"), nil, 5, false},
		"java-4.4":            {java(t, "kafka", "Smoke"), nil, 5, false},
		"java-4.4-consumer":   {java(t, "kafka", "Smoke"), consumer, 5, false},
		"spring":              {java(t, "spring", "Spring"), nil, 5, false},
		"librdkafka":          {python("librdkafka"), nil, 5, false},
		"librdkafka-consumer": {python("librdkafka"), consumer, 5, false},
		"kafka-python":        {python("kafka-python"), nil, 5, false},
		"aiokafka":            {python("aiokafka"), nil, 5, false},
		"kafkajs":             {[]string{"node", dir + "/node/kafkajs.mjs"}, nil, 2, false},
		"platformatic":        {[]string{"node", dir + "/node/platformatic.mjs"}, nil, 4, true},
		"franz-go":            {[]string{dir + "/smoke-go", "franz-go"}, nil, 5, false},
		"sarama":              {[]string{dir + "/smoke-go", "sarama"}, nil, 5, false},
		"kafka-go":            {[]string{dir + "/smoke-go", "kafka-go"}, nil, 5, true},

		// The versions of late 2023. The current kafkajs is that old as well.
		"2023-java":         {java(t, "clients-3.6", "Smoke"), nil, 5, false},
		"2023-librdkafka":   {python2023("librdkafka"), nil, 5, false},
		"2023-kafka-python": {python2023("kafka-python"), nil, 5, false},
		"2023-aiokafka":     {python2023("aiokafka"), nil, 5, false},
		"2023-franz-go":     {[]string{dir + "/smoke-go-2023", "franz-go"}, nil, 5, false},
		"2023-sarama":       {[]string{dir + "/smoke-go-2023", "sarama"}, nil, 5, false},
		"2023-kafka-go":     {[]string{dir + "/smoke-go-2023", "kafka-go"}, nil, 5, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client.smoke(t, startBroker(t))
		})
	}
}

// These values are sent while the group changes. A library that repeats records may deliver each
// of them one extra time.
var (
	duringRebalance = []string{"a", "b", "c", "d"}
	duringRestart   = []string{"e", "f", "g", "h"}
)

// without returns values with one occurrence removed for each element of others.
func without(values, others []string) []string {
	rest := slices.Clone(values)
	for _, value := range others {
		if i := slices.Index(rest, value); i >= 0 {
			rest = slices.Delete(rest, i, i+1)
		}
	}
	return rest
}

// smoke produces, consumes in a group, rebalances, kills the broker, and seeks. Every value must
// arrive exactly as often as expected.
func (c smokeClient) smoke(t *testing.T, b *broker) {
	admin := newClient(t, b)
	createTopic(t, admin, "smoke", 4)
	command := func(verb string) []string {
		return slices.Concat(c.command, []string{verb, b.kafka}, c.settings)
	}
	run(t, command("produce")...)
	var want []string
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"}[:c.codecs] {
		for i := range 100 {
			want = append(want, fmt.Sprint(codec, "-", i))
		}
	}
	members := []*program{launch(t, command("consume")...)}
	expect := func(what string, more ...string) {
		t.Helper()
		want = append(want, more...)
		var got []string
		processtest.Eventually(t, func() bool {
			got = nil
			for _, m := range members {
				got = append(got, m.printed()...)
			}
			return len(without(want, got)) == 0
		})
		allowed := want
		if c.repeats {
			allowed = slices.Concat(want, duringRebalance, duringRestart)
		}
		if extra := without(got, allowed); len(extra) > 0 {
			t.Fatalf("%s: %d values arrived too often: %s", what, len(extra), extra)
		}
	}
	expect("what was produced")
	awaitCommitted(t, admin, "smoke", "smoke", len(want))
	members = append(members, launch(t, command("consume")...))
	awaitMembers(t, admin, "smoke", 2)
	expect("after the rebalance", spread(t, b, "smoke", duringRebalance...)...)
	processtest.Eventually(t, func() bool { return len(members[1].printed()) == 2 })
	awaitCommitted(t, admin, "smoke", "smoke", len(want))
	b.restart()
	expect("after the restart", spread(t, b, "smoke", duringRestart...)...)
	awaitCommitted(t, admin, "smoke", "smoke", len(want))
	awaitMembers(t, admin, "smoke", 2)
	spread(t, b, "smoke", "rewind")
	expect("after the seek", append(read(t, b, "smoke", atStart, len(want)/4+1), "rewind")...)
}

// Each program copies the topic "smoke" to "output", one record at a time. For each record it aborts
// one transaction and commits another, both with the record's offset. Then it prints the value.
//
// The programs don't handle errors, so the broker restarts only while they are idle.
func TestSmokeTransactions(t *testing.T) {
	dir := installed(t)
	python := func(client string) []string { return []string{"python3", "smoke/python/transact.py", client} }
	python2023 := func(client string) []string {
		return withPython2023(dir, python(client))
	}
	for name, command := range map[string][]string{
		"librdkafka": python("librdkafka"), "2023-librdkafka": python2023("librdkafka"),
		"aiokafka": python("aiokafka"), "2023-aiokafka": python2023("aiokafka"),
		"kafka-python": python("kafka-python"),
		"kafkajs":      {"node", dir + "/node/kafkajs-transact.mjs"},
		"sarama":       {dir + "/smoke-go", "sarama", "transact"},
		"2023-sarama":  {dir + "/smoke-go-2023", "sarama", "transact"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBroker(t)
			admin := newClient(t, b)
			createTopic(t, admin, "smoke", 1)
			createTopic(t, admin, "output", 1)
			p := launch(t, append(command, b.kafka)...)
			for i, value := range []string{"a", "b", "c", "d"} {
				if i == 2 {
					b.restart()
					// A consumer that rejoined during a transaction could read its record again.
					awaitMembers(t, admin, "smoke", 1)
				}
				spread(t, b, "smoke", value)
				processtest.Eventually(t, func() bool { return len(p.printed()) > i })
				awaitCommitted(t, admin, "smoke", "smoke", i+1)
			}
			expectValues(t, b, "output", "a b c d", readCommitted)
			expectValues(t, b, "output", "a a b b c c d d")
		})
	}
}
