package otel

import (
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// carrier is a record's headers, for propagators.
type carrier []pulsemq.Header

func (c *carrier) Get(key string) string {
	for _, h := range slices.Backward(*c) {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

func (c *carrier) Set(key, value string) {
	others := slices.DeleteFunc(*c, func(h pulsemq.Header) bool { return h.Key == key })
	*c = append(others, pulsemq.Header{Key: key, Value: []byte(value)})
}

func (c *carrier) Keys() (keys []string) {
	for _, h := range *c {
		keys = append(keys, h.Key)
	}
	return keys
}
