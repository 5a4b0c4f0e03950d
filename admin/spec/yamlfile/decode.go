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
type Lines map[child]place

// child names a value by its parent's ID and its own key or list index. A whole path would repeat
// each key for every value below it. The root's ID is 0.
type child struct {
	parent int
	name   string
}

type place struct{ id, line int }

// Of returns the line of the value that a sequence of keys and list indexes leads to. If the file
// doesn't have that value, it returns the line of the nearest one that would contain it.
func (l Lines) Of(path ...string) int { return l.nearest(path).line }

func (l Lines) nearest(path []string) (at place) {
	for _, name := range path {
		next, found := l[child{at.id, name}]
		if !found {
			break
		}
		at = next
	}
	return at
}

func (l Lines) add(parent place, name string, line int) {
	l[child{parent.id, name}] = place{len(l) + 1, line}
}

// Decode reads a file's only document into the struct that target points to. The struct may contain
// structs, maps with string keys, slices, pointers, strings, booleans and unsigned integers.
func Decode(data []byte, target any) (Lines, []Error) {
	root, err := parse(data)
	if err != nil {
		return nil, []Error{*err}
	}
	d := decoder{lines: Lines{}}
	d.decode(root, reflect.ValueOf(target).Elem(), nil)
	if d.values > valuesMax {
		return nil, []Error{{0, fmt.Sprintf("with its aliases expanded, the file has more than %d keys and values: split it into several files", valuesMax)}}
	}
	return d.lines, d.errors
}

// Aliases multiply a file's values and errors without making it larger, so both are limited.
const (
	valuesMax = 4_000_000
	errorsMax = 1000
)

type decoder struct {
	lines  Lines
	errors []Error
	values int // keys and values, including those that a merge overrides
}

// spend counts a value, and reports whether decoding may continue.
func (d *decoder) spend() bool {
	d.values++
	return d.values <= valuesMax && len(d.errors) < errorsMax
}

func (d *decoder) fail(n *yaml.Node, path []string, format string, args ...any) {
	if len(d.errors) == errorsMax {
		return
	}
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
	if !d.spend() {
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
	list := d.lines.nearest(path)
	for i, item := range n.Content {
		if d.values > valuesMax {
			return
		}
		index := strconv.Itoa(i + 1)
		d.lines.add(list, index, item.Line)
		d.decode(item, v.Index(i), append(slices.Clip(path), index))
	}
}

// decodeMapping fills a map or a struct.
func (d *decoder) decodeMapping(n *yaml.Node, v reflect.Value, path []string) {
	if v.Kind() == reflect.Map {
		v.Set(reflect.MakeMap(v.Type()))
	}
	mapping := d.lines.nearest(path)
	for _, e := range d.entries(n, path) {
		name := e.key.Value
		valuePath := append(slices.Clip(path), name)
		d.lines.add(mapping, name, e.key.Line)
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
