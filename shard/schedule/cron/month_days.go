package cron

import (
	"regexp"
	"slices"
	"strings"
	"time"

	robfig "github.com/robfig/cron/v3"
)

const (
	// starBit is how the library marks a field that is * or ?.
	starBit = 1 << 63
	// lastWeek is the bit in monthDays.weeks that selects a weekday's last occurrence in the month.
	lastWeek = 1
)

// weekdayOfMonth matches FRI#2 and FRIL. Its groups are the weekday and the week.
var weekdayOfMonth = regexp.MustCompile(`^([0-7]|sun|mon|tue|wed|thu|fri|sat)(?:#([1-5])|l)$`)

// monthDays decides on which days an expression with L or # runs. The library has neither.
type monthDays struct {
	last  bool     // the last day of the month
	weeks [7]uint8 // by weekday: bit n for its nth time in the month, and lastWeek

	// The items of the day and weekday fields other than L and #, as the library's bit sets. A
	// field without such items is parsed with a placeholder.
	days, weekdays     uint64
	noDays, noWeekdays bool
}

// takeMonthDays splits the L and # items off an expression. Without any, it returns nil and text.
func takeMonthDays(text string) (*monthDays, string) {
	fields := strings.Fields(strings.ToLower(text))
	if len(fields) != 5 && len(fields) != 6 {
		return nil, text
	}
	var d monthDays
	d.noDays = dropItems(&fields[len(fields)-3], func(item string) bool {
		d.last = d.last || item == "l"
		return item == "l"
	})
	d.noWeekdays = dropItems(&fields[len(fields)-1], func(item string) bool {
		match := weekdayOfMonth.FindStringSubmatch(item)
		if match == nil {
			return false
		}
		week := uint8(lastWeek)
		if match[2] != "" {
			week = 1 << (match[2][0] - '0')
		}
		d.weeks[slices.Index(weekdays, match[1])%8%7] |= week
		return true
	})
	if d == (monthDays{}) {
		return nil, text
	}
	return &d, strings.Join(fields, " ")
}

// dropItems removes items from a comma-separated field. If none remain, it leaves a placeholder and
// returns true.
func dropItems(field *string, drop func(item string) bool) (emptied bool) {
	items := slices.DeleteFunc(strings.Split(*field, ","), drop)
	if *field = strings.Join(items, ","); len(items) == 0 {
		*field = "1"
	}
	return len(items) == 0
}

// takeOver moves the day and weekday fields out of the library's schedule, which then matches every
// day.
func (d *monthDays) takeOver(s *robfig.SpecSchedule) {
	if !d.noDays {
		d.days = s.Dom
	}
	if !d.noWeekdays {
		d.weekdays = s.Dow
	}
	s.Dom, s.Dow = ^uint64(0), ^uint64(0)
}

// matches follows cron's rule: if both fields are restricted, either one may match.
func (d *monthDays) matches(t time.Time) bool {
	day := d.days>>t.Day()&1 != 0 || d.last && t.AddDate(0, 0, 1).Day() == 1
	week := uint8(1) << ((t.Day()-1)/7 + 1)
	if t.AddDate(0, 0, 7).Month() != t.Month() {
		week |= lastWeek
	}
	weekday := d.weekdays>>t.Weekday()&1 != 0 || d.weeks[t.Weekday()]&week != 0
	if (d.days|d.weekdays)&starBit != 0 {
		return day && weekday
	}
	return day || weekday
}

// nextLocalTime returns the first local time after t that the expression names, or the zero time.
func (e *Expression) nextLocalTime(t time.Time) time.Time {
	const day = 24 * time.Hour
	// No expression that ever runs has a longer gap than a fifth Monday in February, which can be
	// 40 years away.
	limit := t.AddDate(41, 0, 0)
	for t = e.fields.Next(t); e.days != nil && !t.IsZero() && !e.days.matches(t); {
		if t.After(limit) {
			return time.Time{}
		}
		t = e.fields.Next(t.Truncate(day).Add(day - time.Second))
	}
	return t
}
