package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The broker settings that clients notice, by prefix. A named listener's settings have the prefix "listeners.".
// The others describe a site's addresses, hardware and operations.
var (
	// loginSettings decide who can connect, and as which principal.
	loginSettings = []string{"security.login", "tls.mode", "tls.client-name", "oidc.issuer", "oidc.audience", "oidc.name-claim",
		"oidc.groups-claim", "oidc.required-claims", "listeners.protocol", "listeners.tls", "listeners.login"}
	// fileSettings also do, but their paths may differ.
	fileSettings = []string{"tls.cert-file", "tls.client-ca-file", "tls.client-crl-file", "oidc.extra-issuers-file",
		"listeners.client-ca-file", "listeners.client-crl-file"}
	// behaviorSettings are limits and defaults.
	behaviorSettings = []string{"topics.", "producer.max-", "producer.overload", "producer.expiry", "consumer.", "offsets.",
		"transactions.", "retention.", "durability.mode", "replication.factor", "remote.storage.enable", "tls.min-version",
		"network.plaintext", "network.max-connections", "network.idle-timeout", "network.window-", "network.slow-reader-timeout",
		"kafka.initial-rebalance-delay", "kafka.promote-two-replicas", "admin.anonymous"}
	// kafkaSettings are left to compareBroker.
	kafkaSettings = []string{"topics.auto-create", "transactions.timeout-max", "retention.ms"}
)

// checkStandbySettings compares the settings of one broker in each of two PulseMQ clusters.
func (c *check) checkStandbySettings(ctx context.Context) {
	var response proto.DescribeBrokerResponse
	var settings []report.Setting
	version, err := c.readVersion(ctx, sourceVersion{})
	if err == nil {
		err = c.describeSource(ctx, version.broker, &proto.DescribeBrokerRequest{Report: report.OfSettings}, &response)
	}
	if err == nil {
		err = json.Unmarshal(response.Document, &settings)
	}
	if c.here.settings == nil || // that has been reported
		c.standbyFailed(err, "cluster", "", "read the source's limits, listeners and identity provider", "operate on the source") {
		return
	}
	source := map[string]string{}
	for _, s := range settings {
		source[s.Key] = s.Value
	}
	c.compareStandbySettings(source)
}

func (c *check) compareStandbySettings(source map[string]string) {
	const unset = "auto"
	for key, value := range source {
		here, known := c.here.settings[key]
		pattern := key
		if rest, named := strings.CutPrefix(key, core.ListenerPrefix); named {
			listener, setting, _ := strings.Cut(rest, ".")
			if pattern = core.ListenerPrefix + setting; !known {
				c.add(Critical, "cluster", listener, "The destination has no listener with this name.", "Add it, or give its clients another port.")
			}
		}
		in := func(prefixes []string) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(pattern, prefix) })
		}
		text := fmt.Sprintf("%s=%s: The destination has %s.", key, value, here)
		switch {
		case !known || here == value || in(kafkaSettings):
		case key == "kafka.port" && here == "off":
			c.add(Critical, "cluster", "", "The destination has no port for Kafka clients.", "Set kafka.port. A mirror back to the source needs it too.")
		case in(fileSettings) && here == unset:
			c.add(Critical, "cluster", "", key+" is set only at the source.", "Set it here, so that the same clients can connect.")
		case in(fileSettings) && value == unset:
			c.add(Warning, "cluster", "", key+" is set only at the destination.", "Check that the source's clients can connect here.")
		case in(loginSettings) && value != unset:
			c.add(Critical, "cluster", "", text, "Use the same value, so that the same clients can connect with the same permissions.")
		case in(loginSettings), in(behaviorSettings):
			c.add(Warning, "cluster", "", text, "Use the same value if applications rely on it.")
		}
	}
}
