package operate

import (
	"errors"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestFilterTerms(t *testing.T) {
	r := &pulsemq.Record{Key: []byte("customer 7"),
		Value: []byte(`{"id":9007199254740993,"amount":301.5,"note":null,` +
			`"items":[{"sku":"A-1"}],"paid":true}`),
		Headers: []pulsemq.Header{{Key: "source", Value: []byte("shop")}}}
	for text, want := range map[string]bool{
		"": true, "A-1": true, "shop paid": true, "shop refund": false,
		`key:"customer 7"`: true, "key:customer": false, `"key:customer 7"`: false,
		"header:source": true, "header:source=shop": true, "header:source=": false,
		"value.amount>300": true, "value.amount<1000": true, "value.amount<=301": false,
		"value.id=9007199254740993": true, "value.id=9007199254740992": false,
		"value.items.0.sku=A-1": true, "value.items.1.sku=A-1": false, "value.items.-1=1": false,
		"value.paid=true": true, "value.paid!=true": false, "value.note>3": false,
		"value.missing!=1": false,
		`"sku":"A-1"`:      true, `"sku": "A-1"`: true, `"sku":"A"`: false, `"customer 7"`: true,
		"a-1": true, "SHOP": true, `key:"Customer 7"`: false, `key:""`: false,
	} {
		if filter, err := ParseFilter(text); err != nil || filter.Holds(r) != want {
			t.Errorf("%s should hold: %v (%v)", text, want, err)
		}
	}
	for _, text := range []string{`"open`, "value.amount > 3", "key: ada", "header: source=shop"} {
		if _, err := ParseFilter(text); !errors.As(err, &InputError{}) {
			t.Errorf("%s is accepted", text)
		}
	}
}
