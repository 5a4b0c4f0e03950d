package core

import (
	"bytes"
	"fmt"
	"strings"
)

// patternWordsMax is what fits in the bits of a state.
const patternWordsMax = 63

// WordPattern matches dot-separated words, as a binding of a RabbitMQ topic exchange does. The word *
// stands for exactly one word, and # for any number of words, including none. An empty text has no words.
//
// Matching takes linear time. Bit i of a state is set if the first i words of the pattern match the
// input so far.
type WordPattern struct {
	literals  map[string]uint64 // each word's positions in the pattern
	one, many uint64            // the positions of * and #
	end       uint64
}

// ParseWordPattern rejects a wildcard that is only part of a word, because it would match only itself.
func ParseWordPattern(text string) (*WordPattern, error) {
	if words := strings.Count(text, ".") + 1; words > patternWordsMax {
		return nil, fmt.Errorf("the pattern %s has %d words, but the limit is %d", Quote(text), words, patternWordsMax)
	}
	p := &WordPattern{literals: map[string]uint64{}, end: 1}
	for word := range strings.SplitSeq(text, ".") {
		switch {
		case word == "#" && p.many&(p.end>>1) != 0:
			continue // #.# is the same as #
		case word == "#":
			p.many |= p.end
		case word == "*":
			p.one |= p.end
		case strings.ContainsAny(word, "*#"):
			return nil, fmt.Errorf("in %s, a wildcard must be a whole word between dots, as in order.* or order.#; to match the text literally, use double quotes",
				Quote(text))
		default:
			p.literals[word] |= p.end
		}
		p.end <<= 1
	}
	return p, nil
}

// Matches reports whether the pattern matches all of text.
func (p *WordPattern) Matches(text []byte) bool {
	state := 1 | (p.many&1)<<1
	for more := len(text) > 0; more && state != 0; {
		var word []byte
		word, text, more = bytes.Cut(text, []byte{'.'})
		state = (state&(p.one|p.literals[string(word)]))<<1 | state&p.many
		state |= (state & p.many) << 1
	}
	return state&p.end != 0
}
