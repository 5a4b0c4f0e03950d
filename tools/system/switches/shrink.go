package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// shrinkAll prints a shorter history for each kind of failure.
func (o *options) shrinkAll(ctx context.Context, byKind map[string]history) {
	ctx, cancel := context.WithTimeout(ctx, o.shrink)
	defer cancel()
	o.keep = false
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		h := shrink(byKind[kind], func(candidates []history) (failing []int) {
			o.runAll(ctx, candidates, func(i int, f *failure) {
				if f.kind == kind {
					failing = append(failing, i)
				}
			})
			return failing
		})
		fmt.Printf("shortest history for %q:\n    %s\n", kind, h.command())
	}
}

// shrink removes the steps that a failure doesn't need. run returns the indexes of the histories that still fail.
// Each round finds the steps that can go one at a time, and then removes as many of them together as it can.
func shrink(h history, run func([]history) []int) history {
	for {
		var candidates []history
		for i := range h.steps {
			candidates = append(candidates, h.without(i))
		}
		needless := slices.Sorted(slices.Values(run(candidates)))
		if len(needless) == 0 {
			return h
		}
		candidates = nil
		for i := range needless {
			candidates = append(candidates, h.without(needless[:i+1]...))
		}
		h = candidates[slices.Max(append(run(candidates), 0))]
	}
}
