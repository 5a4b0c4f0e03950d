package operate

import (
	"math"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestWhichChangesDeleteUnfinishedJobs(t *testing.T) {
	const none = math.MaxInt64
	for _, c := range []struct {
		own, change string // a setting without a value is unset
		age         time.Duration
		bytes       int64
		uncounted   bool
	}{
		{"", "retention.ms=1h", none, none, false},
		{"retention.unfinished=reject-producers", "retention.bytes=1MiB", none, none, false},
		{"retention.unfinished=delete", "retention.ms=1h", time.Hour, none, false},
		{"retention.unfinished=delete", "retention.ms=30d", none, none, false},
		{"retention.unfinished=delete", "retention.ms=1h retention.unfinished", none, none, false},
		{"retention.ms=1h", "retention.unfinished=delete", time.Hour, none, false},
		{"", "retention.bytes=64MiB", none, 64 << 20, false},
		{"retention.bytes=32MiB", "retention.bytes=64MiB", none, none, false},
		{"cleanup.policy=compact", "retention.bytes=64MiB", none, none, false},
		{"", "message.ttl.ms=1m", time.Minute, none, false},
		{"queue.expired=dead-letter", "message.ttl.ms=1m", none, none, false},
		{"queue.expired=dead-letter message.ttl.ms=1m", "queue.expired", time.Minute, none, false},
		{"retention.ms=30d", "retention.ms", none, none, false},
		{"retention.ms=30d retention.unfinished=delete", "retention.ms", none, none, true},
		{"", "cleanup.policy=compact", none, none, true},
	} {
		d := pulsemq.TopicDescription{Config: []pulsemq.ConfigEntry{
			{Key: "retention.ms", Value: "7d"}, {Key: "retention.unfinished", Value: "keep"}}}
		for setting := range strings.FieldsSeq(c.own) {
			key, value, _ := strings.Cut(setting, "=")
			d.Config = append(d.Config,
				pulsemq.ConfigEntry{Key: key, Value: value, Source: pulsemq.ConfigSourceTopic})
		}
		change := pulsemq.TopicChange{Set: map[string]string{}}
		for setting := range strings.FieldsSeq(c.change) {
			if key, value, set := strings.Cut(setting, "="); set {
				change.Set[key] = value
			} else {
				change.Unset = append(change.Unset, key)
			}
		}
		got, uncounted := tightenedLimits(&d, change)
		if got.age != c.age || got.bytes != c.bytes || (uncounted != nil) != c.uncounted {
			t.Errorf("%q on a topic with %q: %+v, %v", c.change, c.own, got, uncounted)
		}
	}
}
