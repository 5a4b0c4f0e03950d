package operate

import (
	"errors"
	"testing"
	"time"
)

func TestADateWithoutSeparatorsIsNoUnixTime(t *testing.T) {
	now := time.Date(2027, 1, 9, 12, 0, 0, 0, time.UTC)
	for _, layout := range []string{"2006", "200601", "060102", "20060102", "0601021504", "2006010215", "200601021504",
		"060102150405", "20060102150405", "20060102150405.000", "20060102150405000", "20060102.1504", "02012006", "1504"} {
		for day := now.AddDate(-5, 0, 0); day.Before(now.AddDate(1, 0, 0)); day = day.Add(25 * time.Hour) {
			text := day.Format(layout)
			if got, err := ParseMoment("--at", text, now); !errors.As(err, &InputError{}) {
				t.Fatalf("%s in the form %s was read as %v, want an input error", text, layout, got)
			}
		}
	}
}

func TestATimestampBefore1970IsRejected(t *testing.T) {
	now := time.Now()
	for _, text := range []string{"1969-12-31", "0001-01-01", "-36500d"} {
		if got, err := ParseTimestamp("timestamp", text, now); !errors.As(err, &InputError{}) {
			t.Errorf("%s was read as %v, want an input error", text, got)
		}
	}
	if got, err := ParseTimestamp("timestamp", "1970-01-02", now); err != nil || got.Unix() != 86400 {
		t.Errorf("1970-01-02 was read as %v (%v)", got, err)
	}
}
