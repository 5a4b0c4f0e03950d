package pulsemq

import "testing"

func TestSettingsAreComparedByValue(t *testing.T) {
	for _, c := range []struct {
		key, given, reported string
		same                 bool
	}{
		{"queue.backoff.ms", "1000, 90s,1h30m", "1s,90s,90m", true},
		{"queue.backoff.ms", "1s,10s", "1s", false},
		{"queue.backoff.ms", "1s,5s,5000", "1s,5s", true},
		{"queue.backoff.ms", "1s,1s,5s", "1s,5s", false},
		{"durability", " sync ", "sync", true},
		{"retention.ms", "0", "0s", true},
		{"retention.ms", "0", "unlimited", false},
		{"retention.ms", "5x", "5ms", false},
		{"retention.bytes", "1024 MB", "1GiB", true},
		{"retention.bytes", "2048", "2KiB", true},
		{"retention.bytes", "1M", "1GiB", false},
		{"dead.letter.topic", "60s", "1m", false},
	} {
		if same := normalSetting(c.key, c.given) == normalSetting(c.key, c.reported); same != c.same {
			t.Errorf("%+v: got %v", c, same)
		}
	}
}
