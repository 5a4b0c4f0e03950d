package core

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// BackoffStepsMax limits the steps of a backoff. Doubling from one second, the last step is more
// than nine hours.
const BackoffStepsMax = 16

// Backoff holds the delay before a retry, indexed by the number of attempts so far. The last
// configured step fills the remaining slots, so equivalent lists compare equal.
type Backoff [BackoffStepsMax]time.Duration

// After returns the delay after the given number of attempts, counted from 1.
func (b *Backoff) After(attempts int) time.Duration {
	return b[min(max(attempts, 1), BackoffStepsMax)-1]
}

// String formats the steps up to the one that repeats.
func (b Backoff) String() string {
	last := BackoffStepsMax - 1
	for last > 0 && b[last-1] == b[last] {
		last--
	}
	steps := make([]string, last+1)
	for i := range steps {
		steps[i] = FormatDuration(b[i])
	}
	return strings.Join(steps, ",")
}

// parseBackoff parses the output of String, using duration to parse each step.
func parseBackoff(text string, duration func(string) (time.Duration, error)) (b Backoff,
	err error) {
	steps := strings.Split(text, ",")
	if len(steps) > BackoffStepsMax {
		return b, fmt.Errorf("%d durations", len(steps))
	}
	for i := range b {
		if i >= len(steps) {
			b[i] = b[i-1]
			continue
		}
		if b[i], err = duration(strings.TrimSpace(steps[i])); err != nil {
			return b, err
		}
	}
	return b, nil
}

// checkBackoffUnits rejects a list that mixes plain numbers with durations. "1,5h" would be a retry
// after 1 ms, although its author probably meant 90 minutes.
func checkBackoffUnits(text string) error {
	var plain, withUnit bool
	for step := range strings.SplitSeq(text, ",") {
		step = strings.TrimSpace(step)
		if strings.Trim(step, "0123456789") != "" {
			withUnit = true
		} else if step != "" {
			plain = true
		}
	}
	if plain && withUnit {
		return errors.New("a comma separates two delays, so give each delay a unit, as in 1s,5h; " +
			"for an hour and a half, write 1h30m")
	}
	return nil
}

// AmbiguousSettings returns errors for the settings of a topic or queue group that parse, but are
// probably mistyped. It applies only to new input, because stored settings must keep their meaning.
func AmbiguousSettings(given map[string]string) ConfigErrors {
	const key = "queue.backoff.ms"
	if err := checkBackoffUnits(given[key]); err != nil {
		return ConfigErrors{{Key: key, Value: given[key], Problem: err.Error()}}
	}
	return nil
}
