package access

import (
	"regexp/syntax"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// coversPattern reports whether the permissions allow reading all topics with the pattern's prefixes.
func coversPattern(p *Permissions, pattern string) bool {
	return !slices.ContainsFunc(PatternPrefixes(pattern), func(prefix string) bool {
		return !p.covering(proto.ResourceTopic, selector{prefix, true}).allowed.Has(proto.RightConsume)
	})
}

func TestEachAlternativeOfAPatternNeedsAGrant(t *testing.T) {
	p := permissions("consume on topic:orders.*", "consume on topic:a.*", "consume on topic:b.*")
	long := strings.Repeat(`(^orders\.eu\..*)|`, 40)
	for pattern, want := range map[string]bool{
		`(^orders\..*)`:           true, // as librdkafka sends it
		`(^orders\..*)|(^a\..*)`:  true,
		`(a|b)\..*`:               true,
		`a{1}\.x`:                 true,
		long + `(^a\..*)`:         true,
		long + `(^c\..*)`:         false,
		`(^orders\..*)|(^pay.*)`:  false,
		`(^orders.*)`:             false,
		`(a|b|c)\..*`:             false,
		`(orders\.)?x`:            false,
		`(?i)orders\..*`:          false,
		`a+\..*`:                  false,
		`orders\..*|`:             false,
		`orders\..*)|(?:payroll`:  false,
		`[^\x00-\x{10FFFF}]|.*`:   false,
		`(?:orders\.xxxx){0,999}`: false,
	} {
		if got := coversPattern(p, pattern); got != want {
			t.Errorf("%.60s: allowed is %v, want %v", pattern, got, want)
		}
	}
}

func TestAPatternCausesLittleWork(t *testing.T) {
	for _, alternatives := range []int{8, 100} {
		pattern := "(" + strings.Repeat(`([0-o])|`, alternatives-1) + "([0-o]))x{200}"
		re, err := syntax.Parse(pattern, syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		prefixes, _ := literalPrefixes(re.Simplify())
		if got, most := len(strings.Join(prefixes, "")), prefixesMax*prefixBytesMax; got > most {
			t.Errorf("%d alternatives: got %d bytes of prefixes, want at most %d", alternatives, got,
				most)
		}
	}
}
