package admin

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Each metric is declared once, in a struct tag on the field that counts it. The tag gives the
// metric's name, any constant labels, and its help text.
//
//	Duplicates uint64 `metric:"pulsemq_duplicates_total Retried batches that had been stored before."`
//
// The "metric" tag is for a whole shard or reactor. The "topic", "partition" and "group" tags are
// for a single topic, partition or group. The name determines the rest: names that end in _total
// are counters, and all others are gauges. An integer field with "seconds" in its metric name holds
// nanoseconds. Ages are combined by taking the maximum instead of the sum.
const (
	ofProcess   = "metric"
	ofTopic     = "topic"
	ofPartition = "partition"
	ofGroup     = "group"
)

// declaration ties a metric to its struct field.
type declaration struct {
	name, help string
	kind       kind
	labels     []label
	field      []int
	per        float64
	greatest   bool
}

// sample is a metric's value.
type sample struct {
	*declaration
	value float64
}

// samples holds one value per series, in declaration order.
type samples []sample

// declarations caches each type's declarations, by tag.
var declarations = map[string]*sync.Map{ofProcess: {}, ofTopic: {}, ofPartition: {}, ofGroup: {}}

// declarationsOf returns the metrics declared by a struct and its embedded or nested structs.
func declarationsOf(t reflect.Type, tag string) []*declaration {
	if known, ok := declarations[tag].Load(t); ok {
		return known.([]*declaration)
	}
	var list []*declaration
	for _, f := range reflect.VisibleFields(t) {
		if text, ok := f.Tag.Lookup(tag); ok {
			list = append(list, declare(f, text))
		}
	}
	declarations[tag].Store(t, list)
	return list
}

func declare(f reflect.StructField, text string) *declaration {
	name, help, ok := strings.Cut(text, " ")
	if !ok {
		panic(fmt.Sprintf("field %s has the metric tag %q, which must be a name followed by a description",
			f.Name, text))
	}
	d := &declaration{help: help, field: f.Index, per: 1, kind: gauge}
	name, labels, _ := strings.Cut(strings.TrimSuffix(name, "}"), "{")
	d.name = name
	for pair := range strings.SplitSeq(labels, ",") {
		if key, value, ok := strings.Cut(pair, "="); ok {
			d.labels = append(d.labels, label{key, value})
		}
	}
	if strings.HasSuffix(name, "_total") {
		d.kind = counter
	}
	if strings.Contains(name, "_seconds") && f.Type.Kind() != reflect.Float64 {
		d.per = 1e9
		d.greatest = !strings.HasSuffix(name, "_total")
	}
	return d
}

// add adds the values of a struct's metric fields.
func (s *samples) add(from any, tag string) {
	v := reflect.Indirect(reflect.ValueOf(from))
	declarations := declarationsOf(v.Type(), tag)
	*s = slices.Grow(*s, max(0, len(declarations)-len(*s)))
	for i, d := range declarations {
		s.count(d, i, d.of(v))
	}
}

// merge adds the values of others to s.
func (s *samples) merge(others samples) {
	for i, o := range others {
		s.count(o.declaration, i, o.value)
	}
}

// count adds one value. place is a hint for its index in s.
func (s *samples) count(d *declaration, position int, value float64) {
	if position >= len(*s) || (*s)[position].declaration != d {
		position = slices.IndexFunc(*s, func(known sample) bool { return known.declaration == d })
	}
	if position < 0 {
		position = len(*s)
		*s = append(*s, sample{declaration: d})
	}
	if sum := &(*s)[position].value; d.greatest {
		*sum = max(*sum, value)
	} else {
		*sum += value
	}
}

// number returns a field's value as a float. True is 1.
func number(v reflect.Value) float64 {
	switch {
	case v.Kind() == reflect.Bool:
		if v.Bool() {
			return 1
		}
		return 0
	case v.CanInt():
		return float64(v.Int())
	case v.CanUint():
		return float64(v.Uint())
	}
	return v.Float()
}

// series writes the values.
func (p *page) series(s samples, labels ...label) {
	for _, v := range s {
		if p.rising != nil && v.kind == counter {
			v.value = p.rising.value(counterKey{v.name, labels[0].value}, v.value)
		}
		p.one(v.declaration, v.value, labels)
	}
}

// one writes one value.
func (p *page) one(d *declaration, value float64, labels []label) {
	if len(d.labels) > 0 {
		labels = slices.Concat(labels, d.labels)
	}
	p.family(d.name, d.kind, d.help).add("", value, labels...)
}

// declared writes the metric fields of one struct.
func (p *page) declared(from any, tag string, labels ...label) {
	v := reflect.Indirect(reflect.ValueOf(from))
	for _, d := range declarationsOf(v.Type(), tag) {
		p.one(d, d.of(v), labels)
	}
}

// of returns the metric's value in a struct.
func (d *declaration) of(v reflect.Value) float64 {
	return number(v.FieldByIndex(d.field)) / d.per
}
