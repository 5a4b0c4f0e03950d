package operate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// Filter selects the records that match all of its terms.
type Filter []func(*pulsemq.Record) bool

var (
	filterTerm       = regexp.MustCompile(`(?:[^\s"]|"[^"]*")+`)
	filterComparison = regexp.MustCompile(`^value\.([^<>=!]+)(<=|>=|!=|<|>|=)(.*)$`)
)

// ParseFilter parses space-separated terms. Use double quotes for a term that contains spaces.
// Other quotes in TEXT are searched for, so that a piece of JSON such as "id":"a" can be pasted.
//
//	TEXT               the key, the value or a header value contains TEXT, in any case
//	key:TEXT           the key equals TEXT
//	header:NAME=TEXT   the record has this header; without =TEXT, any value matches
//	value.a.0.b>300    compares a field of a JSON value, using = != < <= > >=
func ParseFilter(text string) (Filter, error) {
	if strings.Count(text, `"`)%2 != 0 {
		return nil, Inputf("filter %q: missing closing double quote", text)
	}
	var filter Filter
	for _, quoted := range filterTerm.FindAllString(text, -1) {
		term := strings.ReplaceAll(quoted, `"`, "")
		switch parts := filterComparison.FindStringSubmatch(term); {
		case quoted == "key:", quoted == "header:":
			return nil, Inputf(`filter %q: remove the space after %s, and put double quotes around text that has spaces`,
				text, quoted)
		case strings.HasPrefix(quoted, "key:"):
			filter = append(filter, func(r *pulsemq.Record) bool {
				return r.Key != nil && string(r.Key) == term[len("key:"):]
			})
		case strings.HasPrefix(quoted, "header:"):
			filter = append(filter, hasHeader(strings.Cut(term[len("header:"):], "=")))
		case quoted == `"`+term+`"`:
			filter = append(filter, contains(term))
		case !strings.HasPrefix(quoted, "value."):
			filter = append(filter, contains(quoted))
		case parts == nil:
			return nil, Inputf("filter %q: expected a comparison (=, !=, <, <=, > or >=) without spaces", quoted)
		default:
			filter = append(filter, compares(strings.Split(parts[1], "."), parts[2], parts[3]))
		}
	}
	return filter, nil
}

// Holds reports whether a record matches the filter.
func (f Filter) Holds(r *pulsemq.Record) bool {
	return !slices.ContainsFunc(f, func(term func(*pulsemq.Record) bool) bool { return !term(r) })
}

func contains(text string) func(*pulsemq.Record) bool {
	lower := bytes.ToLower([]byte(text))
	in := func(b []byte) bool { return bytes.Contains(bytes.ToLower(b), lower) }
	return func(r *pulsemq.Record) bool {
		return in(r.Value) || in(r.Key) ||
			slices.ContainsFunc(r.Headers, func(h pulsemq.Header) bool { return in(h.Value) })
	}
}

func hasHeader(name, value string, exact bool) func(*pulsemq.Record) bool {
	return func(r *pulsemq.Record) bool {
		return slices.ContainsFunc(r.Headers, func(h pulsemq.Header) bool {
			return h.Key == name && (!exact || string(h.Value) == value)
		})
	}
}

func compares(path []string, operator, operand string) func(*pulsemq.Record) bool {
	return func(r *pulsemq.Record) bool {
		found := member(r.Value, path)
		if found == nil {
			return false
		}
		text := string(found)
		if found[0] == '"' && json.Unmarshal(found, &text) != nil {
			return false
		}
		switch order, comparable := compare(text, operand); {
		case operator == "!=":
			return !comparable || order != 0
		case !comparable:
			return false
		default:
			return strings.Contains(operator, [...]string{"<", "=", ">"}[order+1])
		}
	}
}

// member returns the JSON value at a path, or nil if there is none.
func member(value json.RawMessage, path []string) json.RawMessage {
	for _, step := range path {
		var object map[string]json.RawMessage
		var array []json.RawMessage
		i, err := strconv.Atoi(step)
		switch {
		case json.Unmarshal(value, &object) == nil:
			value = object[step]
		case err == nil && json.Unmarshal(value, &array) == nil && i >= 0 && i < len(array):
			value = array[i]
		default:
			return nil
		}
	}
	return value
}

// compare orders two numbers or two strings. Integers are compared exactly, because IDs can exceed
// 2^53.
func compare(a, b string) (order int, comparable bool) {
	i, errA := strconv.ParseInt(a, 10, 64)
	j, errB := strconv.ParseInt(b, 10, 64)
	if errA == nil && errB == nil {
		return cmp.Compare(i, j), true
	}
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	if errB == nil {
		return cmp.Compare(x, y), errA == nil
	}
	return strings.Compare(a, b), true
}
