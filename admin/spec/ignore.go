package spec

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// Ignore names what belongs to somebody else, so that pruning leaves it alone.
type Ignore struct {
	Topics     Patterns `json:"topics,omitempty"`
	Groups     Patterns `json:"groups,omitempty"`
	Principals Patterns `json:"principals,omitempty"`
}

// Patterns are names, or prefixes that end in *.
type Patterns []string

// Match reports whether one of the patterns matches a name.
func (p Patterns) Match(name string) bool {
	return slices.ContainsFunc(p, func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
	})
}

// Problems lists the patterns that can't match what their author meant. Pruning would delete that.
func (i Ignore) Problems() []Problem {
	var found problems
	for key, patterns := range map[string]Patterns{"topics": i.Topics, "groups": i.Groups, "principals": i.Principals} {
		for n, pattern := range patterns {
			name, _ := strings.CutSuffix(pattern, "*")
			switch at := (path{"ignore", key, strconv.Itoa(n + 1)}); {
			case pattern == "*":
			case strings.Contains(name, "*"), key == "topics" && core.TopicNameProblem(name) != "":
				found.add(at, "%s must be a name, or a prefix followed by *", core.Quote(pattern))
			case key == "principals" && pattern != access.Default && access.Kind(name) == "":
				found.add(at, "%s must start with the principal's kind, such as user:", core.Quote(pattern))
			}
		}
	}
	return found
}
