package config

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestNodeIDFromTheHostName(t *testing.T) {
	for host, want := range map[string]string{"mq-0": "1", "mq2-11.zone3": "12", "laptop": ""} {
		settings := []core.Setting{{Key: "broker.node-id", Value: "hostname"}}
		faults := nodeIDFromHost(settings, host)
		if (faults != nil) != (want == "") || faults == nil && settings[0].Value != want {
			t.Errorf("%s gives %s, %v", host, settings[0].Value, faults)
		}
	}
}
