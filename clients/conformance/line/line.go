// Package line reads and writes the fields of the adapter protocol, which scenarios use too.
package line

import (
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Fields are the NAME=VALUE pairs of a request or a response.
type Fields map[string]string

// Parse reads fields. The one called text takes the rest of the line.
func Parse(text string) Fields {
	fields := Fields{}
	text, rest, found := strings.Cut(" "+text, " text=")
	if found {
		fields["text"] = rest
	}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		fields[name] = value
	}
	return fields
}

func (f Fields) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(f)) {
		pairs = append(pairs, name+"="+f[name])
	}
	return strings.Join(pairs, " ")
}

// Has reports whether a field is given, be it empty.
func (f Fields) Has(name string) bool {
	_, given := f[name]
	return given
}

// Int is a field's number; 0 when it is not given.
func (f Fields) Int(name string) int {
	n, _ := strconv.Atoi(f[name])
	return n
}

// Duration is a field's milliseconds.
func (f Fields) Duration(name string) time.Duration {
	return time.Duration(f.Int(name)) * time.Millisecond
}

// List is a field's items.
func (f Fields) List(name string) []string {
	if f[name] == "" {
		return nil
	}
	return strings.Split(f[name], ",")
}

// Encode writes bytes so that nil and none stay apart.
func Encode(b []byte) string {
	if b == nil {
		return "null"
	}
	return "x" + hex.EncodeToString(b)
}

// Decode reads what Encode has written.
func Decode(text string) []byte {
	digits, found := strings.CutPrefix(text, "x")
	if !found {
		return nil
	}
	b, _ := hex.DecodeString(digits)
	return b
}
