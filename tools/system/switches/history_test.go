package main

import (
	"reflect"
	"slices"
	"testing"
)

func TestPrintedHistoryCanBeRunAgain(t *testing.T) {
	for seed := range 20 {
		want := generate(seed)
		if got, err := parseHistory(want.String()); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	for _, text := range []string{"sned", "send:orders", "send:orders:9"} {
		if _, err := parseHistory(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestSampleHasEveryActionAndArgument(t *testing.T) {
	var steps []step
	for _, h := range sample() {
		steps = append(steps, h.steps...)
	}
	for name, a := range actions {
		for i, values := range slices.Concat([][]string{{name}}, a.arguments) {
			for _, value := range values {
				if !slices.ContainsFunc(steps, func(s step) bool { return s[0] == name && s[i] == value }) {
					t.Errorf("no history of the sample has a step %s with %s", name, value)
				}
			}
		}
	}
}

func TestShrinkKeepsOnlyTheCause(t *testing.T) {
	for seed := range 20 {
		h := generate(seed)
		cause := slices.Compact(slices.Sorted(slices.Values([]string{"join", h.steps[len(h.steps)-1][0]})))
		names := func(h history) (all []string) {
			for _, s := range h.steps {
				all = append(all, s[0])
			}
			return slices.Sorted(slices.Values(all))
		}
		got := shrink(h, func(candidates []history) (failing []int) {
			for i, c := range candidates {
				if !slices.ContainsFunc(cause, func(name string) bool { return !slices.Contains(names(c), name) }) {
					failing = append(failing, i)
				}
			}
			return failing
		})
		if !slices.Equal(names(got), cause) {
			t.Errorf("seed %d shrinks to %v, want only %v", seed, got, cause)
		}
	}
}
