package core

import (
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"
)

// Kind is the type of a key's value.
type Kind uint8

const (
	KindBool     Kind = iota + 1 // true or false
	KindCount                    // a whole number
	KindSize                     // bytes: 64KB, 1GB
	KindDuration                 // 5ms, 1h, 7d
	KindBackoff                  // durations by attempt: 1s,10s,1m
	KindChoice                   // one of a few words
	KindText                     // a host name, a path
	KindRate                     // 100 (per second), 10/m, 1/h
)

var kindNames = [...]string{KindBool: "bool", KindCount: "number", KindSize: "size",
	KindDuration: "duration", KindBackoff: "durations", KindChoice: "choice", KindText: "text",
	KindRate: "rate"}

func (k Kind) String() string { return kindNames[k] }

// Domain is the set of values that a key accepts. It is used for both broker and topic keys.
type Domain struct {
	Kind Kind

	// Min and Max are the inclusive bounds of a count, a size, a duration (in nanoseconds) or each
	// step of a backoff.
	Min, Max int64

	// Auto allows "auto", which the broker resolves at startup. Until then it is stored as the zero
	// value, so Min is never 0 if Auto is set.
	Auto bool

	// Off allows "off", which is stored as -1.
	Off bool

	// Unlimited allows "unlimited", which is stored as the type's maximum value.
	Unlimited bool

	// Millis allows a duration or a backoff step to be a plain number of milliseconds. It is for
	// keys with "ms" in their name.
	Millis bool

	// Choices lists the allowed words. A choice is stored as its index in the list.
	Choices []string

	// Noun names the kind of text, such as "host". Check validates the text and returns the
	// problem, or "".
	Noun  string
	Check func(text string) (problem string)
}

const (
	wordAuto      = "auto"
	wordUnlimited = "unlimited"
	wordOff       = "off"
)

// CountUnlimited is larger than any count that is compared with it; see SizeUnlimited.
const CountUnlimited = math.MaxInt

// value is a parsed value before it is stored in its typed field.
type value struct {
	number  int64
	text    string
	backoff Backoff
}

// parse parses a value as the operator wrote it.
func (d Domain) parse(text string) (value, error) {
	text = strings.TrimSpace(text)
	switch {
	case text == wordAuto && d.Auto:
		return value{}, nil
	case text == wordOff && d.Off:
		return value{number: -1}, nil
	case text == wordUnlimited && d.Unlimited:
		return value{number: math.MaxInt64}, nil
	}
	var v value
	var err error
	switch d.Kind {
	case KindBool:
		switch text {
		case "true":
			v.number = 1
		case "false":
		default:
			err = fmt.Errorf("must be %s", d.Allowed())
		}
	case KindCount:
		if v.number, err = strconv.ParseInt(text, 10, 64); err != nil {
			err = fmt.Errorf("not a whole number; must be %s", d.Allowed())
		} else if d.off(v) { // only "off" is accepted, not its internal value -1
			err = fmt.Errorf("must be %s", d.Allowed())
		}
	case KindRate:
		rate, ok := parseRate(text)
		if v.number = int64(rate); !ok {
			err = fmt.Errorf("must be %s", d.Allowed())
		}
	case KindSize:
		var size Size
		if size, err = ParseSize(text); err != nil {
			err = fmt.Errorf("%w; must be %s", err, d.Allowed())
		}
		v.number = int64(size)
	case KindDuration:
		var duration time.Duration
		if duration, err = d.duration(text); err != nil {
			err = fmt.Errorf("%w; must be %s", err, d.Allowed())
		}
		v.number = int64(duration)
	case KindBackoff:
		if v.backoff, err = parseBackoff(text, d.duration); err != nil {
			err = fmt.Errorf("%w; must be %s", err, d.Allowed())
		}
	case KindChoice:
		v.number = -1
		for i, choice := range d.Choices {
			if text == choice {
				v.number = int64(i)
			}
		}
		if v.number < 0 {
			err = fmt.Errorf("must be %s", d.Allowed())
		}
	case KindText:
		v.text = text
	}
	if err != nil {
		return value{}, err
	}
	if problem := d.problem(v); problem != "" {
		return value{}, fmt.Errorf("%s", problem)
	}
	return v, nil
}

// duration reads a duration, which may be a plain number of milliseconds.
func (d Domain) duration(text string) (time.Duration, error) {
	if d.Millis && strings.Trim(text, "0123456789") == "" && text != "" {
		text += "ms"
	}
	return ParseDuration(text)
}

// problem returns the reason why a value other than auto is outside the domain, or "".
func (d Domain) problem(v value) string {
	switch d.Kind {
	case KindCount, KindSize, KindDuration, KindRate:
		if d.Unlimited && v.number == math.MaxInt64 || d.off(v) {
			return ""
		}
		if v.number < d.Min || v.number > d.Max {
			return "must be " + d.Allowed()
		}
	case KindBackoff:
		for _, step := range v.backoff {
			if int64(step) < d.Min || int64(step) > d.Max {
				return "must be " + d.Allowed()
			}
		}
	case KindChoice:
		if v.number < 0 || v.number >= int64(len(d.Choices)) {
			return "must be " + d.Allowed()
		}
	case KindText:
		if d.Check != nil {
			return d.Check(v.text)
		}
	}
	return ""
}

// auto reports whether v is an unresolved "auto".
func (d Domain) auto(v value) bool { return d.Auto && v == value{} }

// off reports whether v switches something off.
func (d Domain) off(v value) bool { return d.Off && v.number == -1 }

// format writes a value so that parse reads it back.
func (d Domain) format(v value) string {
	if d.auto(v) {
		return wordAuto
	}
	if d.off(v) {
		return wordOff
	}
	switch d.Kind {
	case KindBool:
		return strconv.FormatBool(v.number != 0)
	case KindRate:
		return Rate(v.number).String()
	case KindSize:
		return Size(v.number).String()
	case KindDuration:
		return FormatDuration(time.Duration(v.number))
	case KindBackoff:
		return v.backoff.String()
	case KindChoice:
		if v.number < 0 || v.number >= int64(len(d.Choices)) {
			return strconv.FormatInt(v.number, 10)
		}
		return d.Choices[v.number]
	case KindText:
		return v.text
	}
	if d.Unlimited && v.number == math.MaxInt64 {
		return wordUnlimited
	}
	return strconv.FormatInt(v.number, 10)
}

// Allowed describes the domain in words, for errors and for docs.
func (d Domain) Allowed() string {
	var words []string
	switch d.Kind {
	case KindBool:
		return "true or false"
	case KindChoice:
		return strings.Join(d.Choices[:len(d.Choices)-1], ", ") + " or " +
			d.Choices[len(d.Choices)-1]
	case KindRate:
		words = append(words, fmt.Sprintf(
			"a whole number per second (up to %v), or a rate such as 10/m, 5/h or 1/d", Rate(d.Max)))
	case KindText:
		words = append(words, "a "+d.Noun)
	case KindBackoff:
		words = append(words,
			fmt.Sprintf("1 to %d comma-separated durations, each %s to %s",
				BackoffStepsMax,
				FormatDuration(time.Duration(d.Min)), FormatDuration(time.Duration(d.Max))))
	default:
		words = append(words, d.format(value{number: d.Min})+" to "+d.format(value{number: d.Max}))
	}
	if d.Auto {
		words = append(words, wordAuto)
	}
	if d.Unlimited {
		words = append(words, wordUnlimited)
	}
	if d.Off {
		words = append(words, wordOff)
	}
	return strings.Join(words, ", or ")
}

// store puts a parsed value into the typed field that target points to.
func store(target any, v value) {
	switch p := target.(type) {
	case *bool:
		*p = v.number != 0
	case *int:
		*p = int(v.number)
	case *NodeID:
		*p = NodeID(v.number)
	case *Rate:
		*p = Rate(v.number)
	case *Size:
		*p = Size(v.number)
	case *time.Duration:
		*p = time.Duration(v.number)
	case *string:
		*p = v.text
	case *Durability:
		*p = Durability(v.number)
	case *OptimizeFor:
		*p = OptimizeFor(v.number)
	case *DiskChoice:
		*p = DiskChoice(v.number)
	case *AnonymousAccess:
		*p = AnonymousAccess(v.number)
	case *LogFormat:
		*p = LogFormat(v.number)
	case *CleanupPolicy:
		*p = CleanupPolicy(v.number)
	case *TimestampType:
		*p = TimestampType(v.number)
	case *Overload:
		*p = Overload(v.number)
	case *ExpiredPolicy:
		*p = ExpiredPolicy(v.number)
	case *QueueAttempts:
		*p = QueueAttempts(v.number)
	case *Backoff:
		*p = v.backoff
	case *slog.Level:
		*p = slog.Level(v.number*logLevelStep) + slog.LevelDebug
	default:
		panic(fmt.Sprintf("a setting is bound to a field of type %T, which the store function does not support",
			target))
	}
}

// load is the opposite of store.
func load(target any) value {
	switch p := target.(type) {
	case *bool:
		if *p {
			return value{number: 1}
		}
		return value{}
	case *int:
		return value{number: int64(*p)}
	case *NodeID:
		return value{number: int64(*p)}
	case *Rate:
		return value{number: int64(*p)}
	case *Size:
		return value{number: int64(*p)}
	case *time.Duration:
		return value{number: int64(*p)}
	case *string:
		return value{text: *p}
	case *Durability:
		return value{number: int64(*p)}
	case *OptimizeFor:
		return value{number: int64(*p)}
	case *DiskChoice:
		return value{number: int64(*p)}
	case *AnonymousAccess:
		return value{number: int64(*p)}
	case *LogFormat:
		return value{number: int64(*p)}
	case *CleanupPolicy:
		return value{number: int64(*p)}
	case *TimestampType:
		return value{number: int64(*p)}
	case *Overload:
		return value{number: int64(*p)}
	case *ExpiredPolicy:
		return value{number: int64(*p)}
	case *QueueAttempts:
		return value{number: int64(*p)}
	case *Backoff:
		return value{backoff: *p}
	case *slog.Level:
		return value{number: int64(*p-slog.LevelDebug) / logLevelStep}
	}
	panic(fmt.Sprintf("a setting is bound to a field of type %T, which the load function does not support", target))
}

// logLevelStep is the distance between the levels of log/slog.
const logLevelStep = int64(slog.LevelInfo - slog.LevelDebug)
