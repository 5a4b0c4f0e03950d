package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A history is a list of steps. Every list is valid, because a step that doesn't apply does nothing.
type history struct {
	steps []step
}

// A step is an action's name, followed by its arguments.
type step []string

func (h history) String() string {
	var words []string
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
	for word := range strings.FieldsSeq(text) {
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
	var shorter history
	for i, s := range h.steps {
		if !slices.Contains(indexes, i) {
			shorter.steps = append(shorter.steps, s)
		}
	}
	return shorter
}
