package spec

import (
	"strings"
	"testing"
)

func planSettings(t *testing.T, own, wanted string) *Plan {
	actual := &state{topics: map[string]topicState{"a": topicWith(t, own)}, defaults: topicWith(t, "").effective}
	return newPlanner(Cluster{Topics: map[string]Topic{"a": {Config: settingsOf(wanted)}}}, Options{}).plan(actual)
}

func TestKafkasSpellingsEqualOurs(t *testing.T) {
	for kafka, own := range map[string]string{
		"retention.ms=-1":                           "retention.ms=unlimited",
		"retention.bytes=-1":                        "retention.bytes=unlimited",
		"local.retention.ms=-2":                     "local.retention.ms=unlimited",
		"max.compaction.lag.ms=9223372036854775807": "max.compaction.lag.ms=unlimited",
		"cleanup.policy=delete,compact":             "cleanup.policy=compact,delete",
		"message.timestamp.type=LogAppendTime":      "message.timestamp.type=append",
		"message.timestamp.after.max.ms=3600000":    "message.timestamp.ahead.max.ms=1h",
		"retention.strict=False":                    "retention.strict=false",
		"retention.strict=yes":                      "retention.strict=true",
		"min.insync.replicas=2":                     "",
		"compression.type=zstd":                     "",
		"flush.ms=9223372036854775807":              "",
	} {
		if plan := planSettings(t, own, kafka); len(plan.Changes)+len(plan.Problems) > 0 {
			t.Errorf("%s has the plan %+v, want it to equal %q", kafka, plan, own)
		}
	}
}

func TestKafkasSettingsAreNeverReinterpreted(t *testing.T) {
	for kafka, want := range map[string]string{
		"retention.ms=500":                  "must be",
		"retention.ms=-2":                   "must be",
		"segment.ms=-1":                     "must be",
		"min.insync.replicas=3":             "cannot be guaranteed",
		"min.insync.replicas=all":           "whole number",
		"remote.log.delete.on.disable=true": "supports only false",
		"message.timestamp.after.max.ms=1h message.timestamp.ahead.max.ms=2h": "remove one",
	} {
		if plan := planSettings(t, "", kafka); len(plan.Problems) != 1 || !strings.Contains(plan.Problems[0].Text, want) {
			t.Errorf("%s has the problems %+v, want %q", kafka, plan.Problems, want)
		}
	}
}
