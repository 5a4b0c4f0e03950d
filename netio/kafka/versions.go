package kafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// versions handles ApiVersions, every client's first request. An unsupported version gets an error
// in the version 0 format, and the client then retries.
func (s *session) versions(x *exchange) {
	m := kmsg.NewPtrApiVersionsResponse()
	m.Version = x.version
	if known := specOf(apiVersions); x.version < known.min || x.version > known.max {
		m.Version, m.ErrorCode = 0, int16(codeUnsupportedVersion)
	} else if q := (kmsg.ApiVersionsRequest{Version: x.version}); q.ReadFrom(x.body) == nil {
		s.exactTimes = writesExactTimes(q.ClientSoftwareName)
	}
	for i := range apis {
		key := kmsg.NewApiVersionsResponseApiKey()
		key.ApiKey, key.MinVersion, key.MaxVersion = int16(apis[i].api), apis[i].min, apis[i].max
		m.ApiKeys = append(m.ApiKeys, key)
	}
	s.answer(m)
}

// writesExactTimes reports whether a client library is known to put the max timestamp of a batch's
// records into its header. The broker decompresses the batches of all other libraries to find it.
func writesExactTimes(software string) bool {
	return software == "apache-kafka-java" || software == "kgo" || software == "librdkafka" ||
		strings.HasPrefix(software, "confluent-kafka-")
}
