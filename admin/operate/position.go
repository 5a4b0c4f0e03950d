package operate

import (
	"strconv"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Position is a position in a log, as specified by a user.
type Position struct {
	kind   positionKind
	offset int64
	moment time.Time
}

type positionKind uint8

const (
	positionStart positionKind = iota
	positionEnd
	positionOffset
	positionMoment
)

// End is the position after the last record.
var End = Position{kind: positionEnd}

// ParsePosition parses start, end, OFFSET or @TIME. The @ is optional unless TIME is a plain number.
func ParsePosition(flag, text string, now time.Time) (Position, error) {
	switch text = strings.TrimSpace(text); text {
	case "start":
		return Position{kind: positionStart}, nil
	case "end":
		return Position{kind: positionEnd}, nil
	}
	if offset, err := strconv.ParseInt(text, 10, 64); err == nil && offset >= 0 {
		return Position{kind: positionOffset, offset: offset}, nil
	}
	moment, err := ParseMoment(flag, text, now)
	if err != nil && !strings.HasPrefix(text, "@") && !strings.Contains(text, ":") {
		err = Inputf("%s %q: must be start, end, an offset of 0 or more, or @TIME, such as @-1h",
			flag, text)
	}
	return Position{kind: positionMoment, moment: moment}, err
}

// Start returns the position as a consumer's starting point.
func (p Position) Start() pulsemq.Start {
	switch p.kind {
	case positionStart:
		return pulsemq.StartEarliest()
	case positionEnd:
		return pulsemq.StartLatest()
	case positionOffset:
		return pulsemq.StartOffset(p.offset)
	}
	return pulsemq.StartTime(p.moment)
}

// Spec returns the offset lookup for a position that is not a literal offset.
func (p Position) Spec() pulsemq.OffsetSpec {
	switch p.kind {
	case positionStart:
		return pulsemq.OffsetEarliest()
	case positionEnd:
		return pulsemq.OffsetLatest()
	}
	return pulsemq.OffsetAtTime(p.moment)
}

// Offset returns the offset, and reports whether the position was given as an offset.
func (p Position) Offset() (int64, bool) { return p.offset, p.kind == positionOffset }
