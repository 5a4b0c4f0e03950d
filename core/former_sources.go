package core

import (
	"slices"
	"strings"
)

// FormerSources lists the topics whose failed jobs a topic may still hold, although it is no longer their
// dead-letter topic. The names are separated by commas.
type FormerSources string

// AnyTopic is the entry of FormerSources that stands for all topics.
const AnyTopic = "*"

// formerSourcesBytesMax bounds the list. A longer one becomes AnyTopic, which keeps at least the same denies.
const formerSourcesBytesMax = 2048

var formerSourcesDomain = Domain{Kind: KindText, Noun: "list of topics", Check: formerSourcesProblem}

func formerSourcesProblem(text string) string {
	if len(text) > formerSourcesBytesMax {
		return require(false, "must be at most %d bytes", formerSourcesBytesMax)
	}
	for _, name := range FormerSources(text).Names() {
		if problem := TopicNameProblem(name); problem != "" && name != AnyTopic {
			return problem
		}
	}
	return ""
}

// Names returns the entries of the list.
func (s FormerSources) Names() []string {
	return strings.Fields(strings.ReplaceAll(string(s), ",", " "))
}

// Covers reports whether the list has each of the names, or AnyTopic.
func (s FormerSources) Covers(names ...string) bool {
	listed := s.Names()
	return slices.Contains(listed, AnyTopic) ||
		!slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(listed, name) })
}

// With returns a list that also covers the names.
func (s FormerSources) With(names ...string) FormerSources {
	if s.Covers(names...) {
		return s
	}
	all := slices.Compact(slices.Sorted(slices.Values(append(s.Names(), names...))))
	text := strings.Join(all, ",")
	if slices.Contains(all, AnyTopic) || len(text) > formerSourcesBytesMax {
		return AnyTopic
	}
	return FormerSources(text)
}
