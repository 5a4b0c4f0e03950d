package operate

import (
	"errors"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	second := time.Unix(1_700_000_000, 0)
	for text, want := range map[string]time.Time{
		"2026-01-30T12:00:00Z":       now.Add(-24 * time.Hour),
		"2026-01-31T13:00:00+02:00":  now.Add(-time.Hour),
		"2026-01-31 13:00:00+02:00":  now.Add(-time.Hour), // as date --rfc-3339 prints it
		"2026-01-31T12:00:00+0000":   now,
		"2026-01-31T06:30:00.0-0530": now,
		"2026-01-31 14:00:00+02":     now,
		"2026-01-31 14:00:00 +0200":  now,
		"2026-01-31T12:00Z":          now,
		"2026-01-31":                 now.Add(-12 * time.Hour),
		"-1h":                        now.Add(-time.Hour),
		"@-1h":                       now.Add(-time.Hour),
		"-1h30m":                     now.Add(-90 * time.Minute),
		"now":                        now,
		"0001-01-01":                 time.UnixMilli(0),
		"-7d":                        now.Add(-7 * 24 * time.Hour),
		"0":                          time.UnixMilli(0),
		"1700000000":                 second,
		"@1700000000":                second,
		"1700000000.25":              second.Add(250 * time.Millisecond),
		"1700000000123":              second.Add(123 * time.Millisecond),
		"1700000000123456":           second.Add(123456 * time.Microsecond),
		"1700000000123456789":        second.Add(123456789),
	} {
		got, err := ParseMoment("--at", text, now)
		if err != nil || !got.Equal(want) {
			t.Errorf("%q is %v (%v), want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "@", "yesterday", "1h", "-", "-5", "+5", "17000000000.5",
		"1700000000.1h", "1.5", "17000000001234567890", "2026-02-30", "31.01.2026", "01/02/2026"} {
		if _, err := ParseMoment("--at", text, now); !errors.As(err, &InputError{}) {
			t.Errorf("%q: %v, want a usage error", text, err)
		}
	}
	for _, text := range []string{"2026-01-31T12:00:00", "2026-01-31 12:00",
		"2026-01-31 12:00:00.5"} {
		if _, err := ParseMoment("--at", text, now); !errors.As(err, &InputError{}) ||
			!strings.Contains(err.Error(), "time zone") {
			t.Errorf("%q: %v, want a usage error that asks for the time zone", text, err)
		}
	}
}

func TestParsePosition(t *testing.T) {
	now := time.Now()
	for text, want := range map[string]pulsemq.Start{
		"start":                pulsemq.StartEarliest(),
		"end":                  pulsemq.StartLatest(),
		" 7 ":                  pulsemq.StartOffset(7),
		"0":                    pulsemq.StartOffset(0),
		"1700000000":           pulsemq.StartOffset(1_700_000_000),
		"@1700000000":          pulsemq.StartTime(time.Unix(1_700_000_000, 0)),
		"@-1h":                 pulsemq.StartTime(now.Add(-time.Hour)),
		"-1h":                  pulsemq.StartTime(now.Add(-time.Hour)),
		"2023-11-14":           pulsemq.StartTime(time.UnixMilli(1_699_920_000_000)),
		"2023-11-14T22:13:20Z": pulsemq.StartTime(time.Unix(1_700_000_000, 0)),
	} {
		if got, err := ParsePosition("--from", text, now); err != nil || got.Start() != want {
			t.Errorf("%q is %v (%v), want %v", text, got.Start(), err, want)
		}
	}
	for _, text := range []string{"", "-1", "middle", "@", "1.5", "@middle"} {
		if _, err := ParsePosition("--from", text, now); !errors.As(err, &InputError{}) {
			t.Errorf("%q: %v, want a usage error", text, err)
		}
	}
}
