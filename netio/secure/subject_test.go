package secure

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"
)

func TestDistinguishedNamesAreSpelledAsInJava(t *testing.T) {
	attribute := func(value string, id ...int) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: id, Value: value}
	}
	cn, o := attribute("shop", 2, 5, 4, 3), attribute("Example", 2, 5, 4, 10)
	for want, subject := range map[string]pkix.RDNSequence{
		"CN=shop,O=Example":      {{o}, {cn}},
		"O=Example,CN=shop":      {{cn}, {o}},
		"CN=shop+O=Example":      {{cn, o}},
		`CN=\ é\,O\=a\#\ `:       {{attribute(" é,O=a# ", 2, 5, 4, 3)}},
		"2.5.4.5=#130137,DC=org": {{attribute("org", 0, 9, 2342, 19200300, 100, 1, 25)}, {attribute("7", 2, 5, 4, 5)}},
	} {
		der, _ := asn1.Marshal(subject)
		if got, err := distinguishedName(der); got != want {
			t.Errorf("got %q (%v), want %q", got, err, want)
		}
	}
}
