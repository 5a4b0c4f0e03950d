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

func pairsOf(names []string) pairs {
	all := pairs{}
	names = union(names, nil)
	for i, first := range names {
		for _, second := range names[i+1:] {
			all[[2]string{first, second}] = true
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

// coveringHistories returns a fixed, short list of histories that has every pair on every route.
func coveringHistories() (chosen []history) {
	const choices = 300
	for route := range routes {
		var added []pairs // what each choice would add
		for i := range choices {
			added = append(added, pairsOf(generate(i*len(routes)+route).sureParts()))
		}
		for {
			best := 0
			for i := range added {
				if len(added[i]) > len(added[best]) {
					best = i
				}
			}
			if len(added[best]) == 0 {
				break
			}
			h := generate(best*len(routes) + route)
			h.moment -= h.moment % 4 // the waits of different moments don't overlap
			chosen = append(chosen, h)
			for pair := range added[best] {
				for _, other := range added {
					delete(other, pair)
				}
			}
		}
	}
	return chosen
}

// printCoverage prints the pairs in each route's passing histories. A pair is effective unless one of its actions
// had nothing to act on, such as a requeue without a failed job.
func printCoverage(results []*application) {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintln(w, "ROUTE\tHISTORIES\tPASSED\tPAIRS\tEFFECTIVE PAIRS")
	for _, r := range routes {
		histories, passed, covered, effective := 0, 0, pairs{}, pairs{}
		for _, a := range results {
			if a.route != r.name {
				continue
			}
			if histories++; a.verified {
				passed++
				maps.Copy(covered, pairsOf(slices.Concat(a.features, a.played)))
				maps.Copy(effective, pairsOf(slices.Concat(a.features, a.effective)))
			}
		}
		if histories > 0 {
			fmt.Fprintf(w, "%s\t%d\t%d\t%d of %d\t%d\n", r.name, histories, passed, len(covered), len(possiblePairs()), len(effective))
		}
	}
}
