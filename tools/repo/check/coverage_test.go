package check

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	specificationPage = "docs/protocol/behaviour.md"
	coveragePage      = "clients/conformance/coverage.md"
)

var (
	listMarker   = regexp.MustCompile(`^(-|\d+\.) `)
	markup       = regexp.MustCompile("[*`[]|\\]\\([^)]*\\)")
	sentenceEnd  = regexp.MustCompile(`\. +[^ |]`)
	scenarioHead = regexp.MustCompile(`(?m)^== ([^:]+):`)
	everydayRow  = regexp.MustCompile(`\{name: "([^"]+)", run:`)
)

// passage is a paragraph, list item or table row, without its markup.
type passage struct{ section, text string }

func (p passage) sentences() int { return len(sentenceEnd.FindAllString(p.text, -1)) + 1 }

// passages splits a page, and omits its introduction and table headers.
func passages(page string) (all []passage) {
	section, open := "", false
	for line := range strings.Lines(page) {
		line = strings.TrimSpace(line)
		text := markup.ReplaceAllString(listMarker.ReplaceAllString(line, ""), "")
		switch {
		case strings.HasPrefix(line, "##"):
			section, open = strings.TrimLeft(line, "# "), false
		case line == "" || section == "":
			open = false
		case strings.HasPrefix(line, "|---"):
			all = all[:len(all)-1]
		case strings.HasPrefix(line, "|"):
			all = append(all, passage{section, strings.TrimPrefix(text, "| ")})
		case open && !listMarker.MatchString(line):
			all[len(all)-1].text += " " + text
		default:
			all, open = append(all, passage{section, text}), true
		}
	}
	return all
}

// coverageFaults compares the rules of a specification with the rows of a coverage list. Rows that match
// several rules of a section are assigned in order.
func coverageFaults(specification, coverage string, scenarios map[string]bool) (faults []string) {
	report := func(p passage, format string, arguments ...any) {
		faults = append(faults, fmt.Sprintf("%s, %.50q: ", p.section, p.text)+fmt.Sprintf(format, arguments...))
	}
	rules := slices.DeleteFunc(passages(specification), func(p passage) bool {
		introducesList := p.sentences() == 1 && strings.HasSuffix(p.text, ":")
		return introducesList || p.section == "Differences between SDKs"
	})
	for _, row := range passages(coverage) {
		cells := strings.Split(row.text, "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if len(cells) != 5 || cells[0] == "" {
			report(row, "want a table row with opening words, sentences, scenarios and a reason")
			continue
		}
		opening, sentences, names, reason := cells[0], cells[1], cells[2], cells[3]
		if names == "" && reason == "" {
			report(row, "name a scenario, or say why the rule can't have one")
		}
		for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
			if !scenarios[name] {
				report(row, "the scenario %s doesn't exist", name)
			}
		}
		i := slices.IndexFunc(rules, func(rule passage) bool {
			return rule.section == row.section && strings.HasPrefix(rule.text, opening)
		})
		if i < 0 {
			report(row, "no rule starts with these words")
			continue
		}
		if n := rules[i].sentences(); strconv.Itoa(n) != sentences {
			report(row, "the rule now has %d sentences; check that the row covers them all, and update its count", n)
		}
		rules = slices.Delete(rules, i, i+1)
	}
	for _, rule := range rules {
		report(rule, "this rule (sentences: %d) needs a row", rule.sentences())
	}
	return faults
}

func scenarioNames(t *testing.T) map[string]bool {
	names := map[string]bool{"faults": true} // the fault table
	for _, file := range files(t, ".txt") {
		if path.Dir(file) != "clients/conformance/scenarios" {
			continue
		}
		_, area, _ := strings.Cut(strings.TrimSuffix(path.Base(file), ".txt"), "-")
		for _, match := range scenarioHead.FindAllStringSubmatch(read(t, file), -1) {
			names[area+"/"+match[1]] = true
		}
	}
	for _, match := range everydayRow.FindAllStringSubmatch(read(t, "clients/conformance/everyday/table.go"), -1) {
		names["everyday/"+match[1]] = true
	}
	return names
}

func TestEveryClientRuleHasAScenarioOrAReason(t *testing.T) {
	for _, fault := range coverageFaults(read(t, specificationPage), read(t, coveragePage), scenarioNames(t)) {
		t.Errorf("%s: %s", coveragePage, fault)
	}
}

func TestCoverageCheckFindsGaps(t *testing.T) {
	const rule, row = "## Sending\n\nRetry a **failed** send.\n", "## Sending\n| Retry a failed | 1 | produce/retry | |\n"
	for _, c := range []struct{ specification, coverage, want string }{
		{rule, row, ""},
		{rule + "\nBack off.\n", row + "| Back off | 1 | | It depends on timing. |", ""},
		{rule + "\nBack off.\n", row, "needs a row"},
		{rule + "- Back off.\n", row, "needs a row"},
		{rule + "\n| setting |\n|---|\n| linger |\n", row, "needs a row"},
		{rule + "Back off.\n", row, "now has 2 sentences"},
		{rule, strings.Replace(row, "produce/retry", "", 1), "name a scenario"},
		{rule, strings.Replace(row, "retry", "gone", 1), "produce/gone doesn't exist"},
		{"", row, "no rule starts"},
	} {
		got := strings.Join(coverageFaults(c.specification, c.coverage, map[string]bool{"produce/retry": true}), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q with %q: got %q, want %q", c.specification, c.coverage, got, c.want)
		}
	}
}
