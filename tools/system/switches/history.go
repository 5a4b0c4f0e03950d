package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A history's first word says how its mirrors run.
const (
	holding    = "hold-groups"
	notHolding = "plain"
)

// A history is a list of steps. Every list is valid, because a step that doesn't apply does nothing.
type history struct {
	holdGroups bool // every mirror has --hold-groups
	steps      []step
}

// A step is an action's name, followed by its arguments.
type step []string

func (h history) String() string {
	words := []string{notHolding}
	if h.holdGroups {
		words[0] = holding
	}
	for _, s := range h.steps {
		words = append(words, strings.Join(s, ":"))
	}
	return strings.Join(words, " ")
}

// command returns the command that runs a history again.
func (h history) command() string {
	return fmt.Sprintf("go run ./tools/system/switches -keep -shrink 0 -history '%v'", h)
}

func parseHistory(text string) (h history, _ error) {
	words := strings.Fields(text)
	if len(words) == 0 || words[0] != holding && words[0] != notHolding {
		return h, fmt.Errorf("a history must begin with %s or %s", holding, notHolding)
	}
	h.holdGroups = words[0] == holding
	for _, word := range words[1:] {
		s := step(strings.Split(word, ":"))
		a, known := actions[s[0]]
		if !known {
			return h, fmt.Errorf("%q must begin with one of %v", word, slices.Sorted(maps.Keys(actions)))
		}
		if !slices.EqualFunc(a.arguments, s[1:], slices.Contains[[]string]) {
			return h, fmt.Errorf("%q must have the arguments %v", word, a.arguments)
		}
		h.steps = append(h.steps, s)
	}
	return h, nil
}

// through returns a history's first steps.
func (h history) through(count int) history {
	h.steps = h.steps[:min(count, len(h.steps))]
	return h
}

// without returns a history that lacks the steps with the given indexes.
func (h history) without(indexes ...int) history {
	shorter := history{holdGroups: h.holdGroups}
	for i, s := range h.steps {
		if !slices.Contains(indexes, i) {
			shorter.steps = append(shorter.steps, s)
		}
	}
	return shorter
}
