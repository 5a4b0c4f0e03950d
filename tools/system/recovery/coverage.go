package main

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"text/tabwriter"
)

// pairs is a set of pairs of features or actions. Each pair is sorted.
type pairs map[[2]string]bool

func (p pairs) remove(others pairs) {
	maps.DeleteFunc(p, func(pair [2]string, _ bool) bool { return others[pair] })
}

// sideParts act on topics of their own, so the main topic's features and actions don't affect them.
var sideParts = []string{"kafka-commit", "reset", "resume", "stay", "expire"}

// clusterParts are covered by clusterHistories instead of by pairs.
var clusterParts = []string{"cluster", "pinned", "offline-commits", "reassign"}

// pairsOf returns the pairs that can affect each other.
func pairsOf(names []string) pairs {
	all := pairs{}
	names = slices.DeleteFunc(union(names, nil), func(name string) bool { return slices.Contains(clusterParts, name) })
	for i, first := range names {
		for _, second := range names[i+1:] {
			if slices.Contains(sideParts, first) == slices.Contains(sideParts, second) {
				all[[2]string{first, second}] = true
			}
		}
	}
	return all
}

func partNames() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}
	for _, a := range actions {
		names = append(names, a.name)
	}
	return names
}

// possiblePairs returns the pairs that a history can have.
func possiblePairs() pairs {
	all := pairsOf(partNames())
	for _, f := range features {
		delete(all, [2]string{min(f.name, f.not), max(f.name, f.not)})
	}
	return all
}

// sureParts returns the parts that run whatever the timing. A kill may cut off the last phase.
func (h history) sureParts() []string {
	if h.route == "restart" {
		h.phases[2] = nil
	}
	return h.parts()
}

// clusterHistories run on every route. Pairs don't ensure that a state is still there when the recovery begins.
var clusterHistories = []string{
	"cluster pinned offline-commits send:0 kafka-commit:0 reset:0 / reassign:0 kafka-commit:1 /",
	"cluster pinned send:0 kafka-commit:0 expire:0 reset:0 / expire:0 /",
	"cluster offline-commits send:0 resume:0 reset:0 / stay:0 /",
	"cluster pinned offline-commits send:0 reassign:1 stay:0 expire:0 / kafka-commit:0 reset:0 resume:0 reassign:2 /",
	"cluster partitions tiering send:0 transaction:0 work:0 transaction:1 / transaction:2 work:1 transaction:3 /",
	"cluster compact send:0 transaction:4 send:1 work:0 / transaction:5 send:2 work:1 /",
}

// coveringHistories returns a fixed, short list of histories that has every pair on every route. Clusters cost more,
// so they get only clusterHistories.
func coveringHistories() (chosen []history) {
	const choices = 600
	for i, r := range pairRoutes {
		var all []history
		for choice := range choices {
			h := generate(choice*len(pairRoutes) + i)
			h.moment -= h.moment % 4 // the waits of different moments don't overlap
			all = append(all, h)
		}
		chosen = append(chosen, cover(possiblePairs(), slices.DeleteFunc(all, func(h history) bool { return h.has("cluster") }))...)
		for _, text := range clusterHistories {
			chosen = append(chosen, must(parseHistory(r.name+":0 "+text)))
		}
	}
	return append(chosen, failbackHistories()...)
}

// cover picks histories greedily, and removes their pairs from missing.
func cover(missing pairs, choices []history) (chosen []history) {
	var added []pairs // what each choice would add
	for _, h := range choices {
		added = append(added, pairsOf(h.sureParts()))
	}
	for {
		best := 0
		for i := range added {
			maps.DeleteFunc(added[i], func(pair [2]string, _ bool) bool { return !missing[pair] })
			if len(added[i]) > len(added[best]) {
				best = i
			}
		}
		if len(added[best]) == 0 {
			return chosen
		}
		chosen = append(chosen, choices[best])
		missing.remove(added[best])
	}
}

// printCoverage prints the pairs in each route's passing histories. A pair is effective unless one of its actions
// had nothing to act on, such as a requeue without a failed job.
func printCoverage(results []*application) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintln(w, "ROUTE\tHISTORIES\tPASSED\tPAIRS\tEFFECTIVE PAIRS\tMOVES\tIN TRANSACTIONS")
	for _, r := range routes {
		histories, passed, covered, effective := 0, 0, pairs{}, pairs{}
		moves, movesInTransaction := 0, 0
		for _, a := range results {
			if a.route != r.name {
				continue
			}
			moves, movesInTransaction = moves+a.moves, movesInTransaction+a.movesInTransaction
			if histories++; a.verified {
				passed++
				maps.Copy(covered, pairsOf(slices.Concat(a.features, a.played)))
				maps.Copy(effective, pairsOf(slices.Concat(a.features, a.effective)))
			}
		}
		if histories > 0 {
			fmt.Fprintf(w, "%s\t%d\t%d\t%d of %d\t%d\t%d\t%d\n", r.name, histories, passed, len(covered), len(possiblePairs()),
				len(effective), moves, movesInTransaction)
		}
	}
}
