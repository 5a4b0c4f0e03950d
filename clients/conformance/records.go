package main

import (
	"bytes"
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// Scenarios write bytes as text with %XX escapes, or as null or empty; adapters take hex digits.

var item = regexp.MustCompile(`[^,:]+`)

// toAdapter translates the items of a list, and fills each up to a size with dots.
func toAdapter(list string, size int) string {
	return item.ReplaceAllStringFunc(list, func(text string) string {
		switch text {
		case "null":
			return text
		case "empty":
			return "x"
		}
		plain, _ := url.PathUnescape(text)
		return line.Encode([]byte(plain + strings.Repeat(".", max(size-len(plain), 0))))
	})
}

func fromAdapter(list string) string {
	return item.ReplaceAllStringFunc(list, func(text string) string {
		switch text {
		case "null":
			return text
		case "x":
			return "empty"
		}
		return url.PathEscape(string(bytes.TrimRight(line.Decode(text), ".")))
	})
}

// submission is the request for the messages of a step.
func submission(f line.Fields) line.Fields {
	request := maps.Clone(f)
	delete(request, "size")
	request["values"] = toAdapter(strings.Join(expand(f.List("values")), ","), f.Int("size"))
	for _, name := range []string{"key", "headers"} {
		if f.Has(name) {
			request[name] = toAdapter(f[name], 0)
		}
	}
	return request
}

// columns gathers the fields of many records or results as lists.
type columns map[string][]string

func (c columns) add(name, value string) { c[name] = append(c[name], value) }

func (c columns) addResults(results []string) {
	for _, result := range results {
		parts := strings.Split(result, ":")
		if len(parts) != 5 {
			c.add("error", result)
			continue
		}
		c.add("partitions", parts[0])
		c.add("offsets", parts[1])
		c.add("durability", strings.ToLower(parts[2]))
		c.add("duplicate", strings.ToLower(parts[3]))
		c.add("scheduled", strings.ToLower(parts[4]))
	}
}

func (c columns) addRecord(record line.Fields) {
	for _, name := range []string{"partition", "offset", "timestamp", "attempt"} {
		if record.Has(name) {
			c.add(name+"s", record[name])
		}
	}
	c.add("keys", fromAdapter(record["key"]))
	c.add("values", fromAdapter(record["value"]))
	c.add("size", strconv.Itoa(len(line.Decode(record["value"]))))
	c.add("headers", fromAdapter(record["headers"]))
}

// fields joins the lists. Those that are mostly the same for all records name each value once.
func (c columns) fields() line.Fields {
	f := line.Fields{"failures": strconv.Itoa(len(c["error"]))}
	for name, values := range c {
		if name != "offsets" && name != "values" {
			values = slices.Compact(values)
		}
		f[name] = strings.Join(values, ",")
	}
	if f.Has("values") {
		slices.SortFunc(c["values"], func(a, b string) int { // 9 before 10
			return cmp.Or(len(a)-len(b), strings.Compare(a, b))
		})
		f["sorted"] = strings.Join(c["values"], ",")
	}
	return f
}
