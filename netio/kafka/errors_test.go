package kafka

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// Every error code has an explicit mapping to a Kafka code.
func TestEveryErrorIsTranslated(t *testing.T) {
	for _, info := range proto.Codes() {
		if _, ok := codes[info.Code]; !ok {
			t.Errorf("%s has no code of Kafka's", info.Name)
		}
	}
}
