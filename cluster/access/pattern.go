package access

import (
	"regexp/syntax"

	"github.com/pulsemq/pulsemq/core"
)

// These limit the work of extracting literal prefixes from one regular expression. When a limit is
// reached, shorter prefixes are used.
const (
	prefixesMax     = 64  // more prefixes than this are not extended
	alternativesMax = 512 // the most prefixes that one alternation can have
	prefixBytesMax  = 255
)

// PatternPrefixes returns one or more strings such that every topic that matches a regular expression starts
// with one of them.
func PatternPrefixes(pattern string) []string {
	if len(pattern) > core.KafkaPatternBytesMax {
		return []string{""}
	}
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return []string{""}
	}
	if core.CheckPattern(pattern) == nil {
		re = re.Simplify() // expands counted repetitions
	}
	prefixes, _ := literalPrefixes(re)
	return prefixes
}

// literalPrefixes returns one or more strings such that every match of re starts with one of them.
// If complete is true, every match is equal to one of them.
func literalPrefixes(re *syntax.Regexp) (prefixes []string, complete bool) {
	switch re.Op {
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpBeginLine:
		return []string{""}, true
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase == 0 {
			return []string{string(re.Rune)}, true
		}
	case syntax.OpCharClass: // the parser turns a|b into [ab]
		for i := 0; i < len(re.Rune); i += 2 {
			for r := re.Rune[i]; r <= re.Rune[i+1] && len(prefixes) <= prefixesMax; r++ {
				prefixes = append(prefixes, string(r))
			}
		}
		if len(prefixes) > 0 && len(prefixes) <= prefixesMax {
			return prefixes, true
		}
	case syntax.OpCapture:
		return literalPrefixes(re.Sub[0])
	case syntax.OpPlus:
		prefixes, _ = literalPrefixes(re.Sub[0])
		return prefixes, false
	case syntax.OpAlternate:
		complete = true
		for _, sub := range re.Sub {
			more, all := literalPrefixes(sub)
			prefixes, complete = append(prefixes, more...), complete && all
			if len(prefixes) > alternativesMax {
				return []string{""}, false
			}
		}
		return prefixes, complete
	case syntax.OpConcat:
		return concatPrefixes(re.Sub)
	}
	return []string{""}, false
}

func concatPrefixes(parts []*syntax.Regexp) (prefixes []string, complete bool) {
	prefixes = []string{""}
	for _, part := range parts {
		endings, complete := literalPrefixes(part)
		if len(prefixes) > 1 && len(prefixes)*len(endings) > prefixesMax ||
			len(prefixes[0]) > prefixBytesMax {
			return prefixes, false
		}
		var longer []string
		for _, prefix := range prefixes {
			for _, ending := range endings {
				longer = append(longer, prefix+ending)
			}
		}
		if prefixes = longer; !complete {
			return prefixes, false
		}
	}
	return prefixes, true
}
