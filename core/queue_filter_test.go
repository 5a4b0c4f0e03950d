package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestFilterSyntax(t *testing.T) {
	for text, want := range map[string]string{
		`key=a`:                                  `[[key is "a"]]`,
		`key=a.* or key=#`:                       `[[key like "a.*"] [key like "#"]]`,
		`key=a  and  header.h=b or header.h.i=c`: `[[key is "a" h is "b"] [h.i is "c"]]`,
		`key="a.\x2a or b" and key=""`:           `[[key is "a.* or b" key is ""]]`,
		`header."a b=c"="\x00\""`:                `[[a b=c is "\x00\""]]`,
		`key=or or key=größe:1/2`:                `[[key is "or"] [key is "größe:1/2"]]`,
	} {
		filter, err := ParseQueueFilter(text)
		var got [][]string
		for i, terms := range filter {
			got = append(got, nil)
			for _, term := range terms {
				subject, verb := term.Header, "is"
				if subject == "" {
					subject = "key"
				}
				if term.pattern != nil {
					verb = "like"
				}
				got[i] = append(got[i], fmt.Sprintf("%s %s %q", subject, verb, term.value))
			}
		}
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v; want %s", text, got, err, want)
		}
	}
}

// A filter that is accepted but misunderstood would make a group skip its jobs.
func TestInvalidFiltersAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		`order.*`:          "expected key=VALUE or header.NAME=VALUE",
		`type=refund`:      "expected key=VALUE or header.NAME=VALUE",
		`key = a`:          "expected key=VALUE or header.NAME=VALUE",
		`header.=a`:        "expected key=VALUE or header.NAME=VALUE",
		`header.type`:      "expected key=VALUE or header.NAME=VALUE",
		`key=a or`:         "expected key=VALUE or header.NAME=VALUE",
		`key=a or b`:       "expected key=VALUE or header.NAME=VALUE",
		`key=`:             "a value is missing",
		`key=a b`:          `expected "and" or "or"`,
		`key=a AND key=b`:  `expected "and" or "or"`,
		`key=order*`:       "a wildcard must be a whole word",
		`key=order.**`:     "a wildcard must be a whole word",
		`key=a,b`:          `"," has no special meaning`,
		`key==a`:           `"=" has no special meaning`,
		`key='a'`:          `"'" has no special meaning`,
		`key=order.>`:      `">" has no special meaning`,
		`key=order\..*`:    `"\\" has no special meaning`,
		`header.type!=a`:   `"!" has no special meaning`,
		`header.*=a`:       "a header's name can't have wildcards",
		`key=“a”`:          `"“" has no special meaning`,
		"key=a\u00a0or":    `"\u00a0" has no special meaning`,
		`key="order.*"`:    "wildcards don't work in quotes",
		`key="a`:           "no closing quote",
		`key="a"b`:         "expected a space after the closing quote",
		"key=a or\nkey=b":  "one line of text",
		"key=" + dots(63):  "has 64 words, but the limit is 63",
		"key=" + dots(600): "the limit is 1024",
		strings.Repeat("key=a or ", 16) + "key=a": "more than 16 terms",
	} {
		if _, errs := ParseQueueGroup("g", map[string]string{"filter": text}); len(errs) != 1 ||
			!strings.Contains(errs[0].Problem, want) {
			t.Errorf("%s: got %v, want an error with %q", text, errs, want)
		}
	}
	if _, err := ParseQueueFilter(strings.Repeat("key=a or ", 15) + "key=" + dots(62)); err != nil {
		t.Errorf("a filter at the limits was rejected: %v", err)
	}
}

func dots(n int) string { return strings.Repeat("*.", n) + "*" }

// matchWords is the definition of a WordPattern.
func matchWords(pattern, words []string) bool {
	switch {
	case len(pattern) == 0:
		return len(words) == 0
	case pattern[0] == "#" && matchWords(pattern[1:], words):
		return true
	case len(words) == 0:
		return false
	case pattern[0] == "#":
		return matchWords(pattern, words[1:])
	}
	return (pattern[0] == "*" || pattern[0] == words[0]) && matchWords(pattern[1:], words[1:])
}

func TestWordPatternFollowsItsDefinition(t *testing.T) {
	words := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "", "*", "#"}), 1, 6)
	rapid.Check(t, func(t *rapid.T) {
		pattern := words.Draw(t, "pattern")
		p, err := ParseWordPattern(strings.Join(pattern, "."))
		if err != nil {
			t.Fatal(err)
		}
		for _, input := range rapid.SliceOfN(words, 20, 20).Draw(t, "inputs") {
			text := strings.Join(input, ".")
			if slices.Equal(input, []string{""}) {
				input = nil
			}
			if got, want := p.Matches([]byte(text)), matchWords(pattern, input); got != want {
				t.Fatalf("%q: got %v, want %v", text, got, want)
			}
		}
	})
}
