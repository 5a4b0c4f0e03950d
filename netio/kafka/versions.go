package kafka

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The names that Kafka's Java client and franz-go send in ApiVersions.
const (
	javaSoftware  = "apache-kafka-java"
	franzSoftware = "kgo"
)

// versions handles ApiVersions, every client's first request. An unsupported version gets an error
// in the version 0 format, and the client then retries.
func (s *session) versions(x *exchange) {
	m := kmsg.NewPtrApiVersionsResponse()
	m.Version = x.version
	if known := specOf(apiVersions); x.version < known.min || x.version > known.max {
		m.Version, m.ErrorCode = 0, int16(codeUnsupportedVersion)
	} else if q := (kmsg.ApiVersionsRequest{Version: x.version}); q.ReadFrom(x.body) == nil {
		s.needsExited = mayBeLibrdkafka(q.ClientSoftwareName)
		s.isFranz = q.ClientSoftwareName == franzSoftware
		s.exactTimes = writesExactTimes(q.ClientSoftwareName)
		s.challenges.named = q.ClientSoftwareName != ""
		s.greet()
		m.ErrorCode = int16(s.checkDestination(&q))
		if m.ErrorCode == 0 && s.refusesFranz() {
			// franz-go retries this error for every kind of request, and hides it from the application.
			m.ErrorCode = int16(codeCoordinatorNotAvailable)
		}
	}
	addFeatures(m, s.reactor.View().Level())
	for _, a := range apis {
		m.ApiKeys = append(m.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(a.api), MinVersion: a.min, MaxVersion: a.max})
	}
	s.respond(m)
}

// checkDestination returns an error if the client meant to connect to another node or cluster (KIP-1242). That
// happens when a node takes over an address that is still in the client's DNS cache. Older clients are
// detected later, by their requests (misrouted.go).
func (s *session) checkDestination(q *kmsg.ApiVersionsRequest) code {
	switch {
	case q.ClusterID == nil && q.NodeID == -1: // an older client, or a bootstrap connection
		return codeNone
	case q.ClusterID == nil || q.NodeID == -1:
		return codeInvalidRequest
	case *q.ClusterID != s.reactor.View().ClusterID() || q.NodeID != int32(s.reactor.settings.NodeID):
		return codeRebootstrapRequired
	}
	return codeNone
}

// addFeatures tells clients that they may use a new epoch for every transaction (KIP-890).
func addFeatures(m *kmsg.ApiVersionsResponse, level core.Level) {
	const name, version = "transaction.version", 2
	// A minimum of 0, which Kafka reports, makes older Java clients reject the response.
	m.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{
		{Name: name, MinVersion: version, MaxVersion: version}}
	m.FinalizedFeaturesEpoch = int64(level) // clients use the features with the highest epoch
	m.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{
		{Name: name, MinVersionLevel: version, MaxVersionLevel: version}}
}

// writesExactTimes reports whether a client library is known to put the max timestamp of a batch's
// records into its header. The broker decompresses the batches of all other libraries to find it.
func writesExactTimes(software string) bool {
	return software == javaSoftware || software == franzSoftware || software == "librdkafka" ||
		strings.HasPrefix(software, "confluent-kafka-")
}

// mayBeLibrdkafka rules out the other well-known libraries. librdkafka sends a name, but its bindings can change it.
func mayBeLibrdkafka(software string) bool {
	return !slices.Contains([]string{"", javaSoftware, franzSoftware, "sarama", "kafka-python"}, software)
}
