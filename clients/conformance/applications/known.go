package applications

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

const knownFaultsFile = "known-faults.txt"

// knownFault is a line of the form CASE CHECK: REASON. The cases that it matches must fail that check.
type knownFault struct {
	cases, check string
	intermittent bool // the check ends with a question mark, because the fault depends on timing
}

type knownFaults []knownFault

// readKnownFaults fails if a line matches none of the cases.
func readKnownFaults(file string, cases []testCase) (known knownFaults, err error) {
	err = readLines(file, func(pattern, rest string) error {
		check, reason, _ := strings.Cut(rest, ": ")
		check, intermittent := strings.CutSuffix(check, "?")
		if !slices.Contains(allChecks, check) || reason == "" {
			return fmt.Errorf("a line must have the form CASE CHECK: REASON, with one of the checks %v", allChecks)
		}
		fault := knownFault{pattern, check, intermittent}
		if !slices.ContainsFunc(cases, func(c testCase) bool { return fault.matches(c.name()) }) {
			return fmt.Errorf("no case matches %s", pattern)
		}
		known = append(known, fault)
		return nil
	})
	return known, err
}

func (f knownFault) matches(name string) bool {
	matches, _ := path.Match(f.cases, name)
	return matches
}

// surprises returns a case's violations that aren't listed, and its listed faults that didn't occur.
func (known knownFaults) surprises(name string, violations []violation) (texts []string) {
	var listed []string
	for _, fault := range known {
		if !fault.matches(name) {
			continue
		}
		listed = append(listed, fault.check)
		if !fault.intermittent && !slices.ContainsFunc(violations, func(v violation) bool { return v.check == fault.check }) {
			texts = append(texts, fmt.Sprintf("the case no longer fails the check %s; remove it from %s", fault.check, knownFaultsFile))
		}
	}
	for _, v := range violations {
		if !slices.Contains(listed, v.check) {
			texts = append(texts, v.Error())
		}
	}
	return texts
}
