package kafka

import "testing"

func TestTopicSettings(t *testing.T) {
	for _, c := range []struct {
		key, value, want string
		refused          bool
	}{
		{"retention.ms", "-1", "retention.ms=unlimited", false},
		{"retention.ms", "1000", "retention.ms=1000", false},
		{"retention.bytes", "-1", "retention.bytes=unlimited", false},
		{"message.timestamp.type", "LogAppendTime", "message.timestamp.type=append", false},
		{"message.timestamp.after.max.ms", "9223372036854775807",
			"message.timestamp.ahead.max.ms=unlimited", false},
		{"max.message.bytes", "1048588", "", false},
		{"min.insync.replicas", "2", "", false},
		{"cleanup.policy", "compact", "cleanup.policy=compact", false},
		{"cleanup.policy", "delete, compact", "cleanup.policy=compact,delete", false},
		{"remote.storage.enable", "true", "", true},
		{"durability", "batch", "durability=batch", false},
	} {
		ours, ok, problem := topicSetting(c.key, c.value)
		got := ""
		if ok {
			got = ours.Key + "=" + ours.Value
		}
		if got != c.want || (problem != "") != c.refused {
			t.Errorf("%s=%s: %q, %q", c.key, c.value, got, problem)
		}
	}
}
