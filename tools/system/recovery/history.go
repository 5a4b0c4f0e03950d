package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// A history is what one application does to its topics and groups. Every step is valid in every state, so
// any subset of a history is a history too.
type history struct {
	seed     int
	route    string
	moment   int // how far a backup gets before the last phase runs; see gate
	features []string
	phases   [3][]step // the route acts between the phases, and during the last one
}

// A step is an action with the seed of its choices, such as the group and the outcomes of its jobs.
type step struct {
	action string
	seed   int
}

func random(seed int) *rand.Rand { return rand.New(rand.NewPCG(uint64(seed), 0x9e3779b97f4a7c15)) }

// generate returns a seed's history. It uses only some of the actions, because others would undo the
// states that those build up.
func generate(seed int) history {
	r := random(seed)
	h := history{seed: seed, route: pairRoutes[seed%len(pairRoutes)].name, moment: r.IntN(moments)}
	for _, f := range features {
		if r.IntN(100) < f.percent && !h.has(f.not) {
			h.features = append(h.features, f.name)
		}
	}
	var choices []string
	for _, a := range actions {
		if r.IntN(100) < a.percent {
			choices = append(choices, slices.Repeat([]string{a.name}, a.weight)...)
		}
	}
	h.phases[0] = []step{{"send", r.IntN(1000)}}
	for i, most := range []int{10, 10, 6} {
		for range most/2 + r.IntN(most/2+1) {
			h.phases[i] = append(h.phases[i], step{choices[r.IntN(len(choices))], r.IntN(1000)})
		}
	}
	return h
}

func (h history) has(feature string) bool { return slices.Contains(h.features, feature) }

// brokerName is the same for histories that can share a broker.
func (h history) brokerName() string {
	if h.has("cluster") {
		return h.route + " of a cluster"
	}
	return h.route
}

// uses reports whether the history has one of these features or actions.
func (h history) uses(names ...string) bool {
	return slices.ContainsFunc(h.parts(), func(part string) bool { return slices.Contains(names, part) })
}

// parts returns the names of the history's features, and then the action of each step.
func (h history) parts() []string {
	names := slices.Clone(h.features)
	for _, s := range slices.Concat(h.phases[:]...) {
		names = append(names, s.action)
	}
	return names
}

// without returns a copy that lacks some of the parts.
func (h history) without(drop func(index int, name string) bool) history {
	index := -1
	next := func(name string) bool {
		index++
		return drop(index, name)
	}
	h.features = slices.DeleteFunc(slices.Clone(h.features), next)
	for i, steps := range h.phases {
		h.phases[i] = slices.DeleteFunc(slices.Clone(steps), func(s step) bool { return next(s.action) })
	}
	return h
}

// String returns the text that parseHistory reads, such as "backup:3 filter send:7 / work:12 / age:5".
func (h history) String() string {
	words := append([]string{fmt.Sprint(h.route, ":", h.moment)}, h.features...)
	for i, steps := range h.phases {
		if i > 0 {
			words = append(words, "/")
		}
		for _, s := range steps {
			words = append(words, fmt.Sprint(s.action, ":", s.seed))
		}
	}
	return strings.Join(words, " ")
}

func parseHistory(text string) (h history, _ error) {
	phase := 0
	for _, word := range strings.Fields(text) {
		name, digits, _ := strings.Cut(word, ":")
		number, err := strconv.Atoi(digits)
		switch {
		case err == nil && routeNamed(name) != nil:
			h.route, h.moment = name, number
		case err == nil && actionNamed(name) != nil:
			h.phases[phase] = append(h.phases[phase], step{name, number})
		case word == "/" && phase+1 < len(h.phases):
			phase++
		case slices.ContainsFunc(features, func(f feature) bool { return f.name == word }):
			h.features = append(h.features, word)
		default:
			return h, fmt.Errorf("unexpected %q in the history; copy a history from a failure's report", word)
		}
	}
	if h.route == "" {
		return h, fmt.Errorf("the history %q has no route; start it with one, such as backup:0", text)
	}
	return h, nil
}
