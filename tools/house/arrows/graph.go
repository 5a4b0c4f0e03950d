package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
)

// graph says how often each file uses each other one.
type graph struct {
	files []string
	index map[string]int
	uses  [][]int // by the file that uses, then by the one that declares
}

// arrow is one file's use of another.
type arrow struct{ from, to, uses int }

func newGraph(files []string) *graph {
	g := &graph{files: files, index: map[string]int{}}
	for i, name := range files {
		g.index[name] = i
		g.uses = append(g.uses, make([]int, len(files)))
	}
	return g
}

// use notes one use; files that are not of the graph, and a file's use of itself, are no arrows.
func (g *graph) use(from, to string) {
	a, known := g.index[from]
	b, declared := g.index[to]
	if known && declared && a != b {
		g.uses[a][b]++
	}
}

// arrows counts them.
func (g *graph) arrows() (n int) {
	for _, row := range g.uses {
		for _, uses := range row {
			if uses > 0 {
				n++
			}
		}
	}
	return n
}

// against is 1 if an arrow leads from one file to the other and none back, -1 the other way round,
// else 0.
func (g *graph) against(from, to int) int {
	return min(g.uses[from][to], 1) - min(g.uses[to][from], 1)
}

// order puts each file before those that it uses, so that few arrows run back. Finding the best
// order is too slow, so it improves several starting orders and returns the best result. With only
// the alphabetical start, renaming a file could change the count.
func (g *graph) order() []int {
	const starts = 50
	start := make([]int, len(g.files))
	for i := range start {
		start[i] = i
	}
	best := g.improve(slices.Clone(start))
	random := rand.New(rand.NewPCG(1, 1))
	for range starts {
		random.Shuffle(len(start), func(i, j int) { start[i], start[j] = start[j], start[i] })
		if order := g.improve(slices.Clone(start)); len(g.back(order)) < len(g.back(best)) {
			best = order
		}
	}
	return best
}

// improve moves each file to its best position until no move helps.
func (g *graph) improve(order []int) []int {
	for moved := true; moved; {
		moved = false
		for at := range order {
			file, to, gain := order[at], at, 0
			for sum, i := 0, at+1; i < len(order); i++ {
				if sum += g.against(order[i], file); sum > gain {
					to, gain = i, sum
				}
			}
			for sum, i := 0, at-1; i >= 0; i-- {
				if sum += g.against(file, order[i]); sum > gain {
					to, gain = i, sum
				}
			}
			if gain > 0 {
				order = slices.Insert(slices.Delete(order, at, at+1), to, file)
				moved = true
			}
		}
	}
	return order
}

// back are the arrows against an order, those with the most uses first.
func (g *graph) back(order []int) (back []arrow) {
	for i, to := range order {
		for _, from := range order[i+1:] {
			if uses := g.uses[from][to]; uses > 0 {
				back = append(back, arrow{from: from, to: to, uses: uses})
			}
		}
	}
	slices.SortStableFunc(back, func(a, b arrow) int { return cmp.Compare(b.uses, a.uses) })
	return back
}
