package config

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// nodeIDFromHost replaces the value "hostname" of broker.node-id by the number at the end of the
// host's name plus 1. The pods of a StatefulSet share one configuration, and the image has no shell
// that could count.
func nodeIDFromHost(settings []core.Setting, host string) (faults core.ConfigErrors) {
	host, _, _ = strings.Cut(host, ".")
	for i, s := range settings {
		if s.Key != "broker.node-id" || s.Value != "hostname" {
			continue
		}
		number, err := strconv.Atoi(host[len(strings.TrimRight(host, "0123456789")):])
		if settings[i].Value = strconv.Itoa(number + 1); err != nil {
			faults = append(faults, core.ConfigError{Key: s.Key, Value: s.Value, Source: s.Source,
				Problem: fmt.Sprintf("the host name %q does not end in a number", host)})
		}
	}
	return faults
}
