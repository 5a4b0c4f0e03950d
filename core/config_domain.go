package core

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"reflect"
	"slices"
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
	valid := true
	switch d.Kind {
	case KindBool:
		v.number = int64(slices.Index([]string{"false", "true"}, text))
		valid = v.number >= 0
	case KindCount:
		if v.number, err = strconv.ParseInt(text, 10, 64); err != nil {
			err = errors.New("not a whole number")
		}
		valid = !d.off(v) // only "off" is accepted, not its internal value -1
	case KindRate:
		rate, ok := parseRate(text)
		v.number, valid = int64(rate), ok
	case KindSize:
		size, sizeErr := ParseSize(text)
		v.number, err = int64(size), sizeErr
	case KindDuration:
		duration, durationErr := d.duration(text)
		v.number, err = int64(duration), durationErr
	case KindBackoff:
		v.backoff, err = parseBackoff(text, d.duration)
	case KindChoice:
		v.number = int64(slices.Index(d.Choices, text))
		valid = v.number >= 0
	case KindText:
		v.text = text
	}
	switch {
	case err != nil:
		return value{}, fmt.Errorf("%w; must be %s", err, d.Allowed())
	case !valid:
		return value{}, fmt.Errorf("must be %s", d.Allowed())
	}
	if problem := d.problem(v); problem != "" {
		return value{}, errors.New(problem)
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
	valid := true
	switch d.Kind {
	case KindCount, KindSize, KindDuration, KindRate:
		valid = d.Min <= v.number && v.number <= d.Max || d.Unlimited && v.number == math.MaxInt64 || d.off(v)
	case KindBackoff:
		valid = d.Min <= int64(slices.Min(v.backoff[:])) && int64(slices.Max(v.backoff[:])) <= d.Max
	case KindChoice:
		valid = 0 <= v.number && v.number < int64(len(d.Choices))
	case KindText:
		if d.Check != nil {
			return d.Check(v.text)
		}
	}
	if !valid {
		return "must be " + d.Allowed()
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
	case *string:
		*p = v.text
	case *Backoff:
		*p = v.backoff
	case *slog.Level:
		*p = slog.Level(v.number*logLevelStep) + slog.LevelDebug
	default: // an integer type; any other type panics
		if field := reflect.ValueOf(p).Elem(); field.CanUint() {
			field.SetUint(uint64(v.number))
		} else {
			field.SetInt(v.number)
		}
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
	case *string:
		return value{text: *p}
	case *Backoff:
		return value{backoff: *p}
	case *slog.Level:
		return value{number: int64(*p-slog.LevelDebug) / logLevelStep}
	}
	field := reflect.ValueOf(target).Elem()
	if field.CanUint() {
		return value{number: int64(field.Uint())}
	}
	return value{number: field.Int()}
}

// logLevelStep is the distance between the levels of log/slog.
const logLevelStep = int64(slog.LevelInfo - slog.LevelDebug)

// listOf returns a Domain.Check that applies check to each item of a comma-separated list.
func listOf(check func(string) string) func(string) string {
	return func(list string) string {
		for item := range strings.SplitSeq(list, ",") {
			if problem := check(strings.TrimSpace(item)); problem != "" {
				return problem
			}
		}
		return ""
	}
}
