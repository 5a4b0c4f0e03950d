// Package yamlfile reads and writes YAML files that people edit. It uses the json tags of a value's
// fields, so one type describes a file in both formats.
//
// The type of a field decides what a scalar means, so 007, 1e3 and no stay text. Unknown and duplicate
// keys are errors, and every error has a line.
package yamlfile

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/core"
)

// Error is a mistake in a file.
type Error struct {
	Line int // 0 if the mistake is not on any one line
	Text string
}

// Lines has the line of each key and list item in a file.
type Lines map[string]int

// Of returns the line of the value that a sequence of keys and list indexes leads to. If the file
// doesn't have that value, it returns the line of the nearest one that would contain it.
func (l Lines) Of(path ...string) int {
	for ; len(path) > 0; path = path[:len(path)-1] {
		if line, found := l[pathKey(path)]; found {
			return line
		}
	}
	return 0
}

func pathKey(path []string) string { return strings.Join(path, "\x00") }

// Decode reads a file's only document into the struct that target points to. The struct may contain
// structs, maps with string keys, slices, pointers, strings, booleans and unsigned integers.
func Decode(data []byte, target any) (Lines, []Error) {
	root, err := parse(data)
	if err != nil {
		return nil, []Error{*err}
	}
	d := decoder{lines: Lines{}, merged: map[*yaml.Node][]entry{}, merging: map[*yaml.Node]bool{}}
	d.decode(root, reflect.ValueOf(target).Elem(), nil)
	if d.values > valuesMax {
		return nil, []Error{{0, fmt.Sprintf("with its aliases expanded, the file has more than %d values: split it into several files", valuesMax)}}
	}
	return d.lines, d.errors
}

// valuesMax limits the values of a file, because aliases multiply them without making it larger.
const valuesMax = 2_000_000

type decoder struct {
	lines  Lines
	errors []Error
	values int

	merged  map[*yaml.Node][]entry // the results of entries, so that each mapping is read once
	merging map[*yaml.Node]bool    // the mappings that entries is reading
}

// entry is a key of a mapping with its value.
type entry struct{ key, value *yaml.Node }

func (d *decoder) fail(n *yaml.Node, path []string, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if len(path) > 0 {
		text = strings.Join(path, ": ") + ": " + text
	}
	d.errors = append(d.errors, Error{n.Line, text})
}

func followAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (d *decoder) decode(n *yaml.Node, v reflect.Value, path []string) {
	if d.values++; d.values > valuesMax {
		return
	}
	n = followAlias(n)
	collection := v.Kind() == reflect.Struct || v.Kind() == reflect.Map || v.Kind() == reflect.Slice
	switch tag := n.ShortTag(); {
	case n.Style&yaml.TaggedStyle != 0 && tag != "!!str":
		d.fail(n, path, "the tag %s is not supported; if it is part of the value, put the value in quotes", core.Quote(tag))
	case tag == "!!null" && collection:
	case tag == "!!null" && n.Value == "":
		d.fail(n, path, `the value is missing; for an empty value, write ""`)
	case tag == "!!null":
		d.fail(n, path, "%s means no value in YAML; remove it, or put it in quotes if it is a name", n.Value)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		d.decode(n, v.Elem(), path)
	case v.Kind() == reflect.Slice:
		d.decodeList(n, v, path)
	case collection:
		d.decodeMapping(n, v, path)
	case n.Kind != yaml.ScalarNode:
		d.fail(n, path, "must be a single value; if it contains brackets, braces or a colon, put it in quotes")
	default:
		d.decodeScalar(n, v, path)
	}
}

var booleans = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

// ParseBool reads any of YAML's spellings of a boolean.
func ParseBool(text string) (value, known bool) {
	value, known = booleans[strings.ToLower(text)]
	return value, known
}

func (d *decoder) decodeScalar(n *yaml.Node, v reflect.Value, path []string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(n.Value)
	case reflect.Bool:
		value, known := ParseBool(n.Value)
		if v.SetBool(value); !known {
			d.fail(n, path, "%s must be true or false", core.Quote(n.Value))
		}
	default:
		value, err := strconv.ParseUint(n.Value, 10, v.Type().Bits())
		if v.SetUint(value); err != nil {
			d.fail(n, path, "%s must be a whole number from 0 to %d", core.Quote(n.Value), uint64(1)<<v.Type().Bits()-1)
		}
	}
}

func (d *decoder) decodeList(n *yaml.Node, v reflect.Value, path []string) {
	if n.Kind != yaml.SequenceNode {
		d.fail(n, path, "must be a list, such as [a, b]")
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
	for i, item := range n.Content {
		itemPath := append(slices.Clip(path), strconv.Itoa(i+1))
		d.lines[pathKey(itemPath)] = item.Line
		d.decode(item, v.Index(i), itemPath)
	}
}

// decodeMapping fills a map or a struct.
func (d *decoder) decodeMapping(n *yaml.Node, v reflect.Value, path []string) {
	if v.Kind() == reflect.Map {
		v.Set(reflect.MakeMap(v.Type()))
	}
	for _, e := range d.entries(n, path) {
		name := e.key.Value
		valuePath := append(slices.Clip(path), name)
		d.lines[pathKey(valuePath)] = e.key.Line
		if v.Kind() == reflect.Map {
			value := reflect.New(v.Type().Elem()).Elem()
			d.decode(e.value, value, valuePath)
			v.SetMapIndex(reflect.ValueOf(name), value)
		} else if fields := fieldsOf(v.Type()); fields[name] != nil {
			d.decode(e.value, v.FieldByIndex(fields[name]), valuePath)
		} else {
			d.fail(e.key, path, "unknown key %s; the keys here are %s", core.Quote(name),
				strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
	}
}

// fieldsOf returns the index of each of a struct's fields by its name in the file.
func fieldsOf(t reflect.Type) map[string][]int {
	fields := map[string][]int{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			fields[name] = f.Index
		}
	}
	return fields
}

// entries returns a mapping's own entries, followed by those that it merges in with the key <<.
func (d *decoder) entries(n *yaml.Node, path []string) (all []entry) {
	switch known, done := d.merged[n]; {
	case done:
		return known
	case n.Kind != yaml.MappingNode:
		d.fail(n, path, "must be a mapping, with a line of the form KEY: VALUE for each entry")
		return nil
	case d.merging[n]:
		d.fail(n, path, "the anchor %s includes itself", core.Quote(n.Anchor))
		return nil
	}
	d.merging[n] = true
	lines := map[string]int{}
	var sources []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		switch key, value := followAlias(pair[0]), followAlias(pair[1]); {
		case key.Kind != yaml.ScalarNode:
			d.fail(key, path, "a key must be a name; if it contains brackets or braces, put it in quotes")
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			sources = append(sources, value.Content...)
		case key.ShortTag() == "!!merge":
			sources = append(sources, value)
		case lines[key.Value] != 0:
			d.fail(pair[0], path, "%s is already on line %d; remove one of them", core.Quote(key.Value), lines[key.Value])
		default:
			all, lines[key.Value] = append(all, entry{key, value}), key.Line
		}
	}
	for _, source := range sources {
		for _, e := range d.entries(followAlias(source), path) {
			if lines[e.key.Value] == 0 {
				all, lines[e.key.Value] = append(all, e), e.key.Line
			}
		}
	}
	d.merged[n] = all
	return all
}
