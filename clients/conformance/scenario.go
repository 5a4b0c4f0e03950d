package main

import (
	"embed"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

//go:embed scenarios/*.txt
var scenarioFiles embed.FS

type scenario struct {
	name, title string // the name is AREA/NAME
	steps       []string
}

// scenarios returns the scenarios in the order of their files, which are named NUMBER-AREA.txt.
func scenarios() (all []scenario) {
	names, _ := fs.Glob(scenarioFiles, "scenarios/*.txt")
	for _, name := range names {
		text, _ := scenarioFiles.ReadFile(name)
		_, area, _ := strings.Cut(strings.TrimSuffix(name, ".txt"), "-")
		all = append(all, parseScenarios(area, string(text))...)
	}
	return all
}

func parseScenarios(area, text string) (all []scenario) {
	for _, block := range strings.Split("\n"+text, "\n== ")[1:] {
		lines := strings.Split(block, "\n")
		name, title, _ := strings.Cut(lines[0], ": ")
		steps := slices.DeleteFunc(lines[1:], func(l string) bool { return l == "" || l[0] == '#' })
		all = append(all, scenario{area + "/" + name, title, expandObjects(steps)})
	}
	return all
}

var sdkCondition = regexp.MustCompile(`^(only|except) ([a-z,]+) (.*)$`)

// forSDK returns the scenario without the steps that are meant for other SDKs.
func (s scenario) forSDK(sdk string) scenario {
	var steps []string
	for _, text := range s.steps {
		match := sdkCondition.FindStringSubmatch(text)
		if match == nil {
			steps = append(steps, text)
		} else if slices.Contains(strings.Split(match[2], ","), sdk) == (match[1] == "only") {
			steps = append(steps, match[3])
		}
	}
	s.steps = steps
	return s
}

var objectRange = regexp.MustCompile(`^([a-z]+)(\d+\.\.\d+)( .*)$`)

// expandObjects writes out the steps for a range of objects: k1..3 is k1, k2 and k3.
func expandObjects(steps []string) (all []string) {
	for _, text := range steps {
		match := objectRange.FindStringSubmatch(text)
		if match == nil {
			all = append(all, text)
			continue
		}
		for _, number := range expand(match[2:3]) {
			all = append(all, match[1]+number+match[3])
		}
	}
	return all
}

// step is a line of a scenario: [until] OBJECT VERB FIELDS [-> WANTED] [meanwhile ALLOWED]...
type step struct {
	until        bool
	object, verb string
	fields, want line.Fields
	meanwhile    []line.Fields
}

func parseStep(text string) (s step) {
	parts := strings.Split(text, meanwhileMark)
	for _, allowed := range parts[1:] {
		s.meanwhile = append(s.meanwhile, line.Parse(allowed))
	}
	text, want, _ := strings.Cut(parts[0], " -> ")
	text, s.until = strings.CutPrefix(text, "until ")
	s.object, text, _ = strings.Cut(text, " ")
	s.verb, text, _ = strings.Cut(text, " ")
	s.fields, s.want = line.Parse(text), line.Parse(want)
	return s
}

// check holds a response to what is wanted. An error that is not wanted fails.
func check(got, want line.Fields) error {
	if got.Has("error") && !want.Has("error") {
		return fmt.Errorf("unexpected error %s", got["error"])
	}
	for name, wanted := range want {
		field := strings.TrimRight(name, "<>~")
		ok := got.Has(field)
		switch operator := name[len(field):]; {
		case wanted == "?":
			ok = true
		case wanted == "*":
		case operator == "<":
			ok = ok && got.Int(field) <= want.Int(name)
		case operator == ">":
			ok = ok && got.Int(field) >= want.Int(name)
		case operator == "~":
			ok = slices.Contains(got.List(field), wanted)
		default:
			ok = ok && got[field] == strings.Join(expand(want.List(name)), ",")
		}
		if !ok {
			return fmt.Errorf("expected %s=%s, got %q", name, wanted, got[field])
		}
	}
	return nil
}

// expand writes out ranges: 1..3 is 1, 2, 3.
func expand(items []string) (all []string) {
	for _, item := range items {
		var first, last int
		if _, err := fmt.Sscanf(item, "%d..%d", &first, &last); err != nil {
			all = append(all, item)
			continue
		}
		for n := first; n <= last; n++ {
			all = append(all, strconv.Itoa(n))
		}
	}
	return all
}
