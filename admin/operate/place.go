package operate

import (
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Place is a place in a log as people name it.
type Place struct {
	kind   placeKind
	offset int64
	moment time.Time
}

type placeKind uint8

const (
	placeStart placeKind = iota
	placeEnd
	placeOffset
	placeMoment
)

// End is behind the last record.
var End = Place{kind: placeEnd}

// ParsePlace reads start, end, OFFSET or @TIME. A TIME that is no plain number needs no @.
func ParsePlace(flag, text string, now time.Time) (Place, error) {
	switch text {
	case "start":
		return Place{kind: placeStart}, nil
	case "end":
		return Place{kind: placeEnd}, nil
	}
	if offset, err := strconv.ParseInt(text, 10, 64); err == nil && offset >= 0 {
		return Place{kind: placeOffset, offset: offset}, nil
	}
	moment, err := ParseMoment(flag, text, now)
	if err != nil && !strings.HasPrefix(text, "@") && !strings.Contains(text, ":") {
		err = Inputf("%s %q: must be start, end, an offset of 0 or more, or @TIME, such as @-1h",
			flag, text)
	}
	return Place{kind: placeMoment, moment: moment}, err
}

// Start is where a consumer begins.
func (p Place) Start() pulsemq.Start {
	switch p.kind {
	case placeStart:
		return pulsemq.StartEarliest()
	case placeEnd:
		return pulsemq.StartLatest()
	case placeOffset:
		return pulsemq.StartOffset(p.offset)
	}
	return pulsemq.StartTime(p.moment)
}

// Spec is how a place that is no offset is looked up.
func (p Place) Spec() pulsemq.OffsetSpec {
	switch p.kind {
	case placeStart:
		return pulsemq.OffsetEarliest()
	case placeEnd:
		return pulsemq.OffsetLatest()
	}
	return pulsemq.OffsetAtTime(p.moment)
}

// Offset is the place, if it was given as one.
func (p Place) Offset() (int64, bool) { return p.offset, p.kind == placeOffset }
