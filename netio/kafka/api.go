package kafka

// api is a Kafka API key.
type api int16

const (
	apiProduce                 api = 0
	apiFetch                   api = 1
	apiListOffsets             api = 2
	apiMetadata                api = 3
	apiOffsetCommit            api = 8
	apiOffsetFetch             api = 9
	apiFindCoordinator         api = 10
	apiJoinGroup               api = 11
	apiHeartbeat               api = 12
	apiLeaveGroup              api = 13
	apiSyncGroup               api = 14
	apiDescribeGroups          api = 15
	apiListGroups              api = 16
	apiSASLHandshake           api = 17
	apiVersions                api = 18
	apiCreateTopics            api = 19
	apiDeleteTopics            api = 20
	apiDeleteRecords           api = 21
	apiInitProducerID          api = 22
	apiOffsetForLeaderEpoch    api = 23
	apiAddPartitionsToTxn      api = 24
	apiAddOffsetsToTxn         api = 25
	apiEndTxn                  api = 26
	apiTxnOffsetCommit         api = 28
	apiDescribeACLs            api = 29
	apiCreateACLs              api = 30
	apiDeleteACLs              api = 31
	apiDescribeConfigs         api = 32
	apiAlterConfigs            api = 33
	apiDescribeLogDirs         api = 35
	apiSASLAuthenticate        api = 36
	apiCreatePartitions        api = 37
	apiDeleteGroups            api = 42
	apiIncrementalAlterConfigs api = 44
	apiAlterReassignments      api = 45
	apiListReassignments       api = 46
	apiOffsetDelete            api = 47
	apiDescribeQuotas          api = 48
	apiAlterQuotas             api = 49
	apiDescribeSCRAMUsers      api = 50
	apiAlterSCRAMUsers         api = 51
	apiDescribeCluster         api = 60
	apiDescribeProducers       api = 61
	apiDescribeTransactions    api = 65
	apiListTransactions        api = 66
	apiConsumerHeartbeat       api = 68
	apiDescribeConsumerGroups  api = 69
	apiDescribeTopicPartitions api = 75
	apiShareHeartbeat          api = 76
	apiDescribeShareGroups     api = 77
	apiShareFetch              api = 78
	apiShareAcknowledge        api = 79
	apiDescribeShareOffsets    api = 90
	apiAlterShareOffsets       api = 91
	apiDeleteShareOffsets      api = 92
)

// apiSpec describes a supported API and its advertised versions.
type apiSpec struct {
	api      api
	min, max int16
	flexible int16                     // first version with tagged fields
	serve    func(*session, *exchange) // nil if the request is handled as it streams in
}

// apis is sorted by key. Each API supports a wide range of versions, because some clients send
// their configured version without checking.
//
// Produce is offered from version 0, although the record formats of versions 0 to 2 are rejected.
// With a higher minimum, librdkafka assumes that the broker lacks compression.
var apis []apiSpec

// specOf returns an API's entry, or nil if it is not supported.
func specOf(a api) *apiSpec {
	for i := range apis {
		if apis[i].api == a {
			return &apis[i]
		}
	}
	return nil
}
