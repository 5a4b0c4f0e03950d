package operate

import (
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Place is a position in a log, as specified by a user.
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

// End is the position after the last record.
var End = Place{kind: placeEnd}

// ParsePlace parses start, end, OFFSET or @TIME. The @ is optional unless TIME is a plain number.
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

// Start returns the position as a consumer's starting point.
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

// Spec returns the offset lookup for a position that is not a literal offset.
func (p Place) Spec() pulsemq.OffsetSpec {
	switch p.kind {
	case placeStart:
		return pulsemq.OffsetEarliest()
	case placeEnd:
		return pulsemq.OffsetLatest()
	}
	return pulsemq.OffsetAtTime(p.moment)
}

// Offset returns the offset, and reports whether the position was given as an offset.
func (p Place) Offset() (int64, bool) { return p.offset, p.kind == placeOffset }
