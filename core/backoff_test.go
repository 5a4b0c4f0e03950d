package core

import "testing"

func TestANewBackoffCannotMixPlainNumbersWithUnits(t *testing.T) {
	for text, ambiguous := range map[string]bool{"1,5h": true, "0,5s": true, "1s, 1,5m": true, "1m,30": true,
		"1s,5h": false, "100,2000": false, "0": false, "1h30m": false} {
		given := map[string]string{"queue.backoff.ms": text}
		if errs := AmbiguousSettings(given); (len(errs) > 0) != ambiguous {
			t.Errorf("%q: got %v, want an error: %v", text, errs, ambiguous)
		}
		if _, errs := ParseTopicConfig(given, TopicConfig{}); len(errs) > 0 {
			t.Errorf("a stored %q must still load: %v", text, errs)
		}
	}
}
