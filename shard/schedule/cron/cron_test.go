package cron

import (
	"strings"
	"testing"
	"time"
)

func TestTimes(t *testing.T) {
	// Each time is the next due time after the previous one.
	for _, c := range []struct{ name, text, zone, times string }{
		{"weekdays", "0 9 * * MON-FRI", "Europe/Berlin",
			"2026-03-27T08:59+01 2026-03-27T09:00+01 2026-03-30T09:00+02"},
		{"skipped", "10,30 2 * * *", "Europe/Berlin",
			"2026-03-28T02:30+01 2026-03-29T03:00+02 2026-03-30T02:10+02"},
		{"repeated", "30 2 * * *", "Europe/Berlin",
			"2026-10-24T02:30+02 2026-10-25T02:30+02 2026-10-26T02:30+01"},
		{"within the repetition", "30 2 * * *", "Europe/Berlin",
			"2026-10-25T02:10+01 2026-10-26T02:30+01"},
		{"hourly in autumn", "@hourly", "Europe/Berlin",
			"2026-10-25T01:00+02 2026-10-25T02:00+02 2026-10-25T02:00+01 2026-10-25T03:00+01"},
		{"hourly in spring", "30 * * * *", "America/New_York",
			"2026-03-08T01:30-05 2026-03-08T03:30-04"},
		{"no midnight", "@daily", "America/Sao_Paulo",
			"2018-11-03T00:00-03 2018-11-04T01:00-02 2018-11-05T00:00-02"},
		{"leap years", "0 0 29 2 *", "Europe/Berlin",
			"2036-03-01T00:00+01 2040-02-29T00:00+01 2044-02-29T00:00+01"},
		{"last day", "0 18 L * ?", "Europe/Berlin",
			"2028-01-31T17:59+01 2028-01-31T18:00+01 2028-02-29T18:00+01 2028-03-31T18:00+02 2028-04-30T18:00+02"},
		{"last day in a list", "0 0 15,l 2 *", "",
			"2027-01-01T00:00+00 2027-02-15T00:00+00 2027-02-28T00:00+00 2028-02-15T00:00+00"},
		{"last day in a gap", "30 2 L * *", "Europe/Berlin",
			"2024-03-01T00:00+01 2024-03-31T03:00+02 2024-04-30T02:30+02"},
		{"second Tuesday", "0 0 9 ? * TUE#2", "",
			"2026-11-30T00:00+00 2026-12-08T09:00+00 2027-01-12T09:00+00"},
		{"first and last Sunday", "0 0 * * 7#1,SUNL", "",
			"2026-10-31T00:00+00 2026-11-01T00:00+00 2026-11-29T00:00+00 2026-12-06T00:00+00"},
		{"a week and a plain weekday", "0 0 * * 1#1,6-7", "",
			"2026-11-30T00:00+00 2026-12-05T00:00+00 2026-12-06T00:00+00 2026-12-07T00:00+00 2026-12-12T00:00+00"},
		{"fourth Saturday, not the fifth", "0 0 0 * * 6#4", "",
			"2024-08-02T00:00+00 2024-08-24T00:00+00 2024-09-28T00:00+00"},
		{"fifth Friday", "0 0 ? * fri#5", "", "2023-09-22T00:00+00 2023-09-29T00:00+00"},
		{"fifth Monday of February", "0 0 * 2 MON#5", "",
			"2026-01-01T00:00+00 2044-02-29T00:00+00 2072-02-29T00:00+00 2112-02-29T00:00+00"},
		{"last day or last Friday", "0 0 L * 5L", "",
			"2026-12-01T00:00+00 2026-12-25T00:00+00 2026-12-31T00:00+00"},
		{"day or weekday", "0 0 13 * FRI", "",
			"2026-01-08T00:00+00 2026-01-09T00:00+00 2026-01-13T00:00+00"},
	} {
		e, err := Parse(c.text, c.zone)
		if err != nil {
			t.Fatal(err)
		}
		var before time.Time
		for text := range strings.FieldsSeq(c.times) {
			want, err := time.Parse("2006-01-02T15:04-07", text)
			if err != nil {
				t.Fatal(err)
			}
			if got := e.Next(before.UnixMilli()); !before.IsZero() && got != want.UnixMilli() {
				t.Errorf("%s: %v, want %v", c.name, time.UnixMilli(got).In(e.zone), want)
			}
			before = want
		}
	}
}

func TestSundayEndsTheWeekToo(t *testing.T) {
	for days, same := range map[string]string{"7": "0", "1,7": "0,1", "5-7": "5,6,0", "0-7": "0-6",
		"SAT-SUN": "6,0", "SUN-SUN": "0", "mon-7/2": "1,3,5,0", "2-7/2": "2,4,6", "*/7": "0"} {
		want, _ := Parse("7 7 7 7 "+same, "")
		if got, err := Parse("7 7 7 7 "+days, ""); err != nil || *got.fields != *want.fields {
			t.Errorf("%s is not %s: %v", days, same, err)
		}
	}
}

func TestLatestAgreesWithNext(t *testing.T) {
	e, _ := Parse("*/20 7 2,3 * * SUN", "Europe/Berlin")
	first := e.Next(1_770_000_000_000)
	for at, i := first, 0; i < 300; at, i = e.Next(at), i+1 {
		if e.Latest(first, at) != at || e.Latest(first, e.Next(at)-1) != at {
			t.Fatalf("%v is not found", time.UnixMilli(at))
		}
	}
}

func TestBadExpressionsAndZones(t *testing.T) {
	for _, text := range []string{"", "* * *", "0 0 30 2 *", "@every 1ms", "@every", "@every 1.5s",
		"@every 367d", "TZ=UTC", ", * * * * *",
		"*/0 * * * *", "* * * * 8", "* * * * 17", "* * * * 8-7", "* * * * 1-7/0",
		"* * * * L", "* * * * 5#0", "* * * * 5#6", "* * * * 8#1", "* * * * 1-5#2", "* * L-2 * *",
		"* * L/2 * *", "0 5 LW * *", "L * * * *", "* * 5#2 * *", "* * L , *"} {
		if _, err := Parse(text, ""); err == nil {
			t.Errorf("expression %q is taken", text)
		}
	}
	for _, zone := range []string{"Local", "Mars/Olympus", "../UTC"} {
		if _, err := Parse("@daily", zone); err == nil {
			t.Errorf("zone %q is taken", zone)
		}
	}
}

func TestUnsupportedValueIsNamed(t *testing.T) {
	const want = `"15W" is not a valid value (use L for the last day of the month`
	if _, err := Parse("0 0 15W * *", ""); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error that contains %q", err, want)
	}
}

func TestAmbiguousNewSchedulesAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"0 12 * * ? *": "not in the month field", "0 12 ? * 5 *": "not in the hour field",
		"*/90 * * * *": "minute step is 90", "0 */36 * * *": "hour step is 36",
		"*-5 * * * *": "must start with a value",
	} {
		if _, err := ParseNew(text, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error that contains %q", text, err, want)
		}
		if _, err := Parse(text, ""); err != nil {
			t.Errorf("%q no longer runs if it is already stored: %v", text, err)
		}
	}
	for _, text := range []string{"*/60 */24 * * *", "0 0 12 * * ?", "0 0 12 ? * MON-FRI/2",
		"0 0 */2 * *", "0 0 1-31/2 * MON", "0 0 13 * 5", "@daily", "0 0 9 ? * 1-5",
		"0 0 */2 * MON", "0 0 1-7 * */7", "0 ? * * *", "0 0 L * *", "0 0 9 ? * FRI#3"} {
		if _, err := ParseNew(text, "Europe/Berlin"); err != nil {
			t.Errorf("%q is rejected: %v", text, err)
		}
	}
	for _, zone := range []string{"./localtime", "Europe/./Berlin"} {
		if _, err := ParseNew("@daily", zone); err == nil {
			t.Errorf("zone %q is accepted", zone)
		}
	}
}

func TestIntervalsCountFromTheEpoch(t *testing.T) {
	e, err := ParseNew("@every 1h30m", "")
	if err != nil {
		t.Fatal(err)
	}
	const step = 90 * 60_000
	got := [...]int64{e.Next(7*step - 1), e.Next(7 * step), e.Latest(step, 1000*step+5)}
	if want := [...]int64{7 * step, 8 * step, 1000 * step}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, err := ParseNew("@every 1d", "Europe/Berlin"); err == nil {
		t.Error("an interval with a time zone is accepted")
	}
}
