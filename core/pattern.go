package core

import (
	"errors"
	"fmt"
	"regexp/syntax"
)

// patternExpansionMax is how many instructions counted repetitions and Unicode classes may add to
// a compiled pattern. It leaves room for two terms such as [a-z]{1,249}.
const patternExpansionMax = 1000

// ErrPatternTooLarge is returned for a valid pattern that would use too much memory once compiled.
var ErrPatternTooLarge = errors.New("the pattern is too complex")

// CheckPattern reports whether a subscription pattern is valid and small enough to compile. It does
// not compile the pattern, because 250 bytes can expand to 20 MB.
func CheckPattern(pattern string) error {
	re, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return err
	}
	if size, limit := patternSize(re), 2*len(pattern)+patternExpansionMax; size > limit {
		return fmt.Errorf("%w: it expands to %d instructions, and the limit is %d; use * or + instead of large counts such as {1000}",
			ErrPatternTooLarge, size, limit)
	}
	return nil
}

// patternSize estimates the number of instructions that re compiles to. It cannot overflow, because
// the parser limits nested repetitions to 1,000 copies.
func patternSize(re *syntax.Regexp) int {
	size := 0
	for _, sub := range re.Sub {
		size += patternSize(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpCharClass: // each copy can get its own table of ranges
		return 1 + len(re.Rune)/16
	case syntax.OpConcat:
		return size
	case syntax.OpRepeat:
		return size*max(re.Min, re.Max, 1) + max(re.Max-re.Min, 1)
	}
	return size + max(len(re.Sub), 1)
}
