package core

import (
	"bytes"
	"fmt"
	"math/bits"
	"strings"
)

// patternWordsMax is what fits in the bits of a state.
const patternWordsMax = 63

// WordPattern matches dot-separated words, as a binding of a RabbitMQ topic exchange does. The word *
// stands for exactly one word, and # for any number of words, including none. An empty text has no words.
//
// Matching never backtracks. Bit i of a state is set if the first i words of the pattern match the
// input so far.
type WordPattern struct {
	words     []string
	one, many uint64 // the positions of * and #
	end       uint64

	// The literal words before the first wildcard and after the last. They rule out most texts cheaply.
	prefix, suffix []byte
}

// ParseWordPattern rejects a wildcard that is only part of a word, because it would match only itself.
func ParseWordPattern(text string) (*WordPattern, error) {
	if words := strings.Count(text, ".") + 1; words > patternWordsMax {
		return nil, fmt.Errorf("the pattern %s has %d words, but the limit is %d", Quote(text), words, patternWordsMax)
	}
	p := &WordPattern{end: 1}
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
		}
		p.words, p.end = append(p.words, word), p.end<<1
	}
	if first := strings.IndexAny(text, "*#"); first >= 0 {
		p.prefix = []byte(strings.TrimSuffix(text[:first], "."))
		p.suffix = []byte(strings.TrimPrefix(text[strings.LastIndexAny(text, "*#")+1:], "."))
	}
	return p, nil
}

// Matches reports whether the pattern matches all of text.
func (p *WordPattern) Matches(text []byte) bool {
	if !bytes.HasSuffix(text, p.suffix) || !bytes.HasPrefix(text, p.prefix) {
		return false
	}
	state := 1 | (p.many&1)<<1
	for more := len(text) > 0; more && state != 0; {
		word, dot := text, bytes.IndexByte(text, '.')
		if more = dot >= 0; more {
			word, text = text[:dot], text[dot+1:]
		}
		matched := state & p.one
		for literals := state &^ (p.one | p.many | p.end); literals != 0; literals &= literals - 1 {
			if i := bits.TrailingZeros64(literals); p.words[i] == string(word) {
				matched |= 1 << i
			}
		}
		state = matched<<1 | state&p.many
		state |= (state & p.many) << 1
	}
	return state&p.end != 0
}
