package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These are the values of facts, other than settings.
const (
	absent   = "absent" // never created, deleted, or finished
	present  = "present"
	anything = "anything"

	scheduled = "scheduled"
	unread    = "unread" // in the topic, and after the consumer group's offset
	consumed  = "consumed"

	unscanned    = "unscanned" // not a job, unless the filter changes before the group reaches it
	ready        = "ready"
	retrying     = "retrying"
	dead         = "dead"
	deadLettered = "dead-lettered"
)

// A fact is one thing that a recovery must preserve, such as a job's state. A step changes a fact before it
// sends its request, so the model is also right if the broker dies in between.
type fact struct {
	now     []string // the values that it may have at the source
	allowed []string // the values that it may have after a recovery: all since the last protect
	fragile bool     // retention or compaction may remove it at any time
	leased  bool     // it is a job that a worker may have leased since the last protect
}

func (f *fact) set(values ...string) {
	f.now = nil
	f.add(values...)
}

func (f *fact) add(values ...string) {
	f.now = union(f.now, values)
	f.allow(values...)
}

// replace changes one possible value, and keeps the others.
func (f *fact) replace(old, value string) {
	if f.may(old) {
		f.now = slices.DeleteFunc(f.now, func(v string) bool { return v == old })
		f.add(value)
	}
}

func (f *fact) allow(values ...string) { f.allowed = union(f.allowed, values) }

// protect is called once the route promises not to go back before this moment.
func (f *fact) protect() { f.allowed, f.leased = slices.Clone(f.now), false }

func (f *fact) may(value string) bool { return slices.Contains(f.now, value) }

func (f *fact) is(value string) bool { return len(f.now) == 1 && f.may(value) && !f.fragile }

func (f *fact) allows(value string) bool {
	return slices.Contains(f.allowed, value) || slices.Contains(f.allowed, anything) || f.fragile && value == absent
}

// certain reports whether the fact has had only one value since it was protected.
func (f *fact) certain() bool { return len(f.allowed) == 1 }

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// facts are indexed by a name that starts with their kind, such as "job 7 of g0".
type facts map[string]*fact

func (all facts) get(name string) *fact {
	if all[name] == nil {
		all[name] = &fact{now: []string{absent}, allowed: []string{absent}}
	}
	return all[name]
}

func (all facts) protect() {
	for _, f := range all {
		f.protect()
	}
}

// observed holds the values that were found after a recovery. A fact without any is absent.
type observed map[string][]string

func (o observed) add(name, value string) { o[name] = append(o[name], value) }

// compare returns the differences, or nil. A job may be found twice only if it changed during the recovery.
func (all facts) compare(found observed) *failure {
	var kinds, lines []string
	for _, name := range union(slices.Collect(maps.Keys(all)), slices.Collect(maps.Keys(found))) {
		f, values := all.get(name), found[name]
		if len(values) == 0 {
			values = []string{absent}
		}
		if len(values) > 1 && f.certain() || slices.ContainsFunc(values, func(v string) bool { return !f.allows(v) }) {
			kind, _, _ := strings.Cut(name, " ")
			if values[0] == absent {
				kinds = append(kinds, "lost "+kind)
			} else {
				kinds = append(kinds, "wrong "+kind)
			}
			lines = append(lines, fmt.Sprintf("%s is %s, want %s", name, strings.Join(values, " and "), strings.Join(f.allowed, " or ")))
		}
	}
	if lines == nil {
		return nil
	}
	if len(lines) > 4 {
		lines = append(lines[:4], fmt.Sprint("and ", len(lines)-4, " more: ", strings.Join(union(kinds[4:], nil), ", ")))
	}
	return &failure{kinds[0], strings.Join(lines, "; ")}
}
