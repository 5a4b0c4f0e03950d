package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// candidatesMax is how many shorter histories run at once.
const candidatesMax = 16

// shrink removes features and steps until no single one can go, or until the context ends. stillFails returns
// the indexes of the candidates that fail in the same way, in order.
func shrink(ctx context.Context, h history, stillFails func([]history) []int) history {
	// Random subsets make fast progress, even if a shared failure reveals only one candidate per round.
	for r := random(h.seed); ctx.Err() == nil && len(h.parts()) > 6; {
		var candidates []history
		for i := range candidatesMax {
			surely := r.IntN(len(h.parts()))
			candidates = append(candidates, h.without(func(index int, _ string) bool { return index == surely || r.IntN(100) < 65-3*i }))
		}
		slices.SortStableFunc(candidates, func(a, b history) int { return len(a.parts()) - len(b.parts()) })
		failing := stillFails(candidates)
		if len(failing) == 0 {
			break
		}
		h = candidates[failing[0]]
	}
	// Each round tries to remove every run of a width, and then all the runs that could go at once.
	for width := max(1, len(h.parts())/candidatesMax+1); ctx.Err() == nil && len(h.parts()) > 0; {
		var candidates []history
		without := func(runs ...int) {
			candidates = append(candidates, h.without(func(i int, _ string) bool { return slices.Contains(runs, i/width) }))
		}
		for run := 0; run*width < len(h.parts()); run++ {
			without(run)
		}
		removable := stillFails(candidates)
		if len(removable) == 0 {
			if width /= 2; width == 0 {
				break
			}
			continue
		}
		shortest := candidates[removable[0]]
		candidates = nil
		for n := len(removable); n > 1; n = n * 3 / 4 {
			without(removable[:n]...)
			without(removable[len(removable)-n:]...)
		}
		if len(candidates) > 0 {
			if failing := stillFails(candidates); len(failing) > 0 {
				shortest = candidates[failing[0]]
			}
		}
		h, width = shortest, min(width, len(shortest.parts())/candidatesMax+1)
	}
	return h
}

// shrinkFailure prints a short history that fails as the application did.
func shrinkFailure(ctx context.Context, o *options, failed *application) {
	ctx, cancel := context.WithTimeout(ctx, o.shrink)
	defer cancel()
	sameBroker := func(h history) history {
		if failed.has("cluster") {
			h.features = append(slices.Clone(h.features), "cluster")
		}
		return h
	}
	failures := map[string]*failure{}
	// A batch has only one kind of broker, so every candidate keeps that of the failure.
	h := shrink(ctx, failed.without(func(_ int, name string) bool { return name == "cluster" }), func(candidates []history) (failing []int) {
		candidates = slices.Clone(candidates)
		for i := range candidates {
			candidates[i] = sameBroker(candidates[i])
		}
		for i, a := range runBatch(ctx, o, candidates) {
			if a.failure != nil && a.failure.kind == failed.failure.kind && ctx.Err() == nil {
				failing, failures[a.String()] = append(failing, i), a.failure
			}
		}
		return failing
	})
	h = sameBroker(h)
	fmt.Printf("seed %d shrinks to\n    -history '%s'\n    %s\n", h.seed, h, cmp.Or(failures[h.String()], failed.failure))
}
