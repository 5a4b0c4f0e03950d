package mirror

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSelection(t *testing.T) {
	s := Select([]string{"orders.*", "a+b"}, []string{"*.tmp"})
	for name, want := range map[string]bool{"orders.eu": true, "orders.": true, "ordersXeu": false, "my.orders.eu": false,
		"orders.eu.tmp": false, "a+b": true, "aab": false} {
		if s.Has(name) != want {
			t.Errorf("%s: selected=%v, want %v", name, !want, want)
		}
	}
	if !Select(nil, nil).Has("any") || Select(nil, []string{"*"}).Has("any\nname") {
		t.Error("no pattern must select everything, and excluding * must select nothing")
	}
}

func TestSourceURLs(t *testing.T) {
	seeds, encrypt, err := parseURL("kafkas://a, kafkas://b:1,[::1]")
	if want := []string{"a:9092", "b:1", "[::1]:9092"}; err != nil || !encrypt || !slices.Equal(seeds, want) {
		t.Errorf("got %v, TLS=%v and %v, want %v with TLS", seeds, encrypt, err, want)
	}
	for _, url := range []string{"", "a:9092", "mq://a:9090", "kafka://", "kafka://a:0", "kafka://a:x", "kafka://a,,b",
		"kafka://a/topic", "kafka://user:hunter2@a"} {
		if _, _, err := parseURL(url); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: want an error without a password, got %v", url, err)
		}
	}
}

func TestSettingsAreTranslated(t *testing.T) {
	type settings = map[string]string
	for _, c := range []struct {
		source  settings
		options Options
		want    settings
	}{
		{source: settings{"cleanup.policy": "delete,compact", "retention.ms": "-1", "retention.bytes": "-1",
			"max.compaction.lag.ms": "9223372036854775807", "max.message.bytes": "2147483647",
			"message.timestamp.type": "LogAppendTime", "segment.bytes": "1024", "remote.storage.enable": "true", "mirror": "false"},
			want: settings{"cleanup.policy": "compact,delete", "retention.ms": "unlimited", "retention.bytes": "unlimited",
				"max.compaction.lag.ms": "unlimited", "max.message.bytes": "16777216", "message.timestamp.type": "append"}},
		{source: settings{"cleanup.policy": "", "retention.ms": "1000"},
			want: settings{"cleanup.policy": "delete", "retention.ms": "unlimited", "retention.bytes": "unlimited"}},
		{source: settings{"retention.ms": "1000", "queue.max.deliveries": "3"},
			options: Options{Config: settings{"retention.ms": "30d"}},
			want:    settings{"retention.ms": "30d", "queue.max.deliveries": "3"}},
	} {
		got := (&Mirror{options: c.options}).settingsFor(&topic{}, c.source)
		if must(t, CheckConfig(got)); !maps.Equal(got, c.want) {
			t.Errorf("%v: got %v, want %v", c.source, got, c.want)
		}
	}
	for _, config := range []settings{{"mirror": "false"}, {"mirror.problem": ""}, {"retention": "1d"}, {"retention.ms": "soon"}} {
		if CheckConfig(config) == nil {
			t.Errorf("%v is accepted", config)
		}
	}
}

func TestEachSelectedDenyACLIsProbed(t *testing.T) {
	const topic, literal, prefixed = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	denied := []kmsg.DescribeACLsResponseResource{
		{ResourceType: topic, ResourceName: "salaries", ResourcePatternType: literal},
		{ResourceType: topic, ResourceName: "hr.", ResourcePatternType: prefixed},
		{ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: "payroll", ResourcePatternType: literal},
	}
	for want, selection := range map[string]Selection{
		"* salaries hr.*": {},
		"* hr.*":          Select(nil, []string{"salaries"}),
		"*.eu hr.*.eu":    Select([]string{"*.eu"}, nil),
		"orders":          Select([]string{"orders"}, nil),
	} {
		names, patterns := selection.samples(denied, topic)
		for i, name := range names {
			names[i] = patterns[name]
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("the probes cover %q, want %q", got, want)
		}
	}
}
