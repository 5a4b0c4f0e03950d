package core

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The limits of a queue group's filter.
const (
	QueueFilterTermsMax = 16
	QueueFilterBytesMax = 1024
)

// QueueFilter selects the messages that are jobs for a queue group. A message matches if it matches all
// terms of any alternative. A filter is immutable. Its text has this form:
//
//	filter  = terms { "or" terms }
//	terms   = term { "and" term }
//	term    = ( "key" | "header." name ) "=" value
//
// A name or value may be in double quotes, with Go's escapes. A value without quotes is a WordPattern.
type QueueFilter [][]FilterTerm

// FilterTerm compares a message's key, or one of its headers, with a value.
type FilterTerm struct {
	Header  string // empty for the key
	value   string
	pattern *WordPattern // nil if the value has no wildcards
}

// Matches reports whether a key or a header's value satisfies the term.
func (t *FilterTerm) Matches(value []byte) bool {
	if t.pattern == nil {
		return string(value) == t.value
	}
	return t.pattern.Matches(value)
}

const (
	filterExample = "a filter looks like this: key=order.* or header.type=refund and header.region=eu"

	// filterReserved are the characters that need quotes. Other filter languages give them a meaning, so a
	// user who types one rarely means it literally, and the filter would skip every message.
	filterReserved = `"'“”‘’(),=|&!<>?[]{}\+^$%~;`
)

// ParseQueueFilter parses the value of the setting. It returns nil for an empty text.
func ParseQueueFilter(text string) (filter QueueFilter, err error) {
	switch {
	case len(text) > QueueFilterBytesMax:
		return nil, fmt.Errorf("the filter has %d bytes, but the limit is %d", len(text), QueueFilterBytesMax)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl):
		return nil, errors.New(`the filter must be one line of text; put other bytes in double quotes, as in key="\x00"`)
	case text == "":
		return nil, nil
	}
	operator := "or"
	for terms := 1; ; terms++ {
		if terms > QueueFilterTermsMax {
			return nil, fmt.Errorf("the filter has more than %d terms; use wildcards to combine some", QueueFilterTermsMax)
		}
		var term FilterTerm
		if term, text, err = parseFilterTerm(strings.TrimLeft(text, " ")); err != nil {
			return nil, err
		}
		if operator == "or" {
			filter = append(filter, nil)
		}
		filter[len(filter)-1] = append(filter[len(filter)-1], term)
		switch operator, text, _ = strings.Cut(strings.TrimLeft(text, " "), " "); operator {
		case "":
			return filter, nil
		case "and", "or":
		default:
			return nil, fmt.Errorf(`expected "and" or "or", in lowercase, but found %s; a value with spaces needs double quotes`, Quote(operator))
		}
	}
}

// parseFilterTerm parses the term at the start of text.
func parseFilterTerm(text string) (term FilterTerm, rest string, err error) {
	var quoted bool
	rest, ok := strings.CutPrefix(text, "key=")
	if name, isHeader := strings.CutPrefix(text, "header."); isHeader {
		if term.Header, rest, quoted, err = cutFilterText(name, "= "); err != nil {
			return term, "", err
		}
		if !quoted && strings.ContainsAny(term.Header, "*#") {
			return term, "", fmt.Errorf("a header's name can't have wildcards; to match %s literally, use double quotes", Quote(term.Header))
		}
		rest, ok = strings.CutPrefix(rest, "=")
		ok = ok && term.Header != ""
	}
	if !ok {
		return term, "", fmt.Errorf("expected key=VALUE or header.NAME=VALUE, without spaces or parentheses, but found %s; %s",
			Quote(text), filterExample)
	}
	written := rest
	switch term.value, rest, quoted, err = cutFilterText(rest, " "); {
	case err != nil:
	case rest != "" && rest[0] != ' ':
		err = fmt.Errorf("expected a space after the closing quote, but found %s", Quote(rest))
	case quoted && slices.ContainsFunc(strings.Split(written[1:len(written)-len(rest)-1], "."), isWildcard):
		err = fmt.Errorf(`wildcards don't work in quotes; remove the quotes from %s, or write \x2a for a literal * and \x23 for a literal #`,
			Quote(term.value))
	case quoted:
	case term.value == "":
		err = errors.New(`a value is missing after "="; write "" to match an empty one`)
	case strings.ContainsAny(term.value, "*#"):
		term.pattern, err = ParseWordPattern(term.value)
	}
	return term, rest, err
}

func isWildcard(word string) bool { return word == "*" || word == "#" }

// cutFilterText returns the name or value at the start of text. Without quotes, it ends before any of the
// delimiters.
func cutFilterText(text, delimiters string) (found, rest string, quoted bool, err error) {
	if strings.HasPrefix(text, `"`) {
		if found, err = strconv.QuotedPrefix(text); err != nil {
			return "", "", true, fmt.Errorf("%s has no closing quote, or an invalid escape", Quote(text))
		}
		rest = text[len(found):]
		found, err = strconv.Unquote(found)
		return found, rest, true, err
	}
	if found = text; strings.ContainsAny(text, delimiters) {
		found = text[:strings.IndexAny(text, delimiters)]
	}
	for _, c := range found {
		if strings.ContainsRune(filterReserved, c) || !unicode.IsPrint(c) {
			return "", "", false, fmt.Errorf("%q has no special meaning in %s: a filter has no lists, negation or regular expressions; %s; only a literal %[1]q needs double quotes",
				string(c), Quote(found), filterExample)
		}
	}
	return found, text[len(found):], false, err
}

var queueFilterDomain = Domain{Kind: KindText, Noun: "filter", Check: func(text string) string {
	if _, err := ParseQueueFilter(text); err != nil {
		return err.Error()
	}
	return ""
}}
