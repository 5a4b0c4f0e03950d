package kafka

// api is one kind of request, by Kafka's number.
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
	apiDescribeConfigs         api = 32
	apiAlterConfigs            api = 33
	apiDescribeLogDirs         api = 35
	apiSASLAuthenticate        api = 36
	apiCreatePartitions        api = 37
	apiDeleteGroups            api = 42
	apiIncrementalAlterConfigs api = 44
	apiOffsetDelete            api = 47
	apiDescribeCluster         api = 60
	apiConsumerHeartbeat       api = 68
	apiDescribeConsumerGroups  api = 69
	apiDescribeTopicPartitions api = 75
	apiShareHeartbeat          api = 76
	apiDescribeShareGroups     api = 77
	apiShareFetch              api = 78
	apiShareAcknowledge        api = 79
	apiDescribeShareOffsets    api = 90
)

// served is what clients are told that they may send.
type served struct {
	api      api
	min, max int16
	flexible int16                     // from this version on there are tagged fields
	serve    func(*session, *exchange) // nil: while it arrives
}

// apis are ascending. Versions are offered in whole ranges: some clients send the one that they
// are configured for and look at no list.
//
// PRODUCE is offered from 0, although the record formats of 0 to 2 are refused: librdkafka takes a
// higher beginning for a broker without compression. So it is with SaslHandshake 0.
var apis []served

// The table is filled here because ApiVersions, which is in it, reads it.
func init() {
	apis = []served{
		{apiProduce, 0, 12, 9, nil},
		{apiFetch, 4, 17, 12, func(s *session, x *exchange) { s.fetch.begin(x) }},
		{apiListOffsets, 1, 10, 6, decoded((*session).listOffsets)},
		{apiMetadata, 0, 13, 9, decoded((*session).metadata)},
		{apiOffsetCommit, 2, 9, 8, decoded((*session).offsetCommit)},
		{apiOffsetFetch, 1, 9, 6, decoded((*session).offsetFetch)},
		{apiFindCoordinator, 0, 6, 3, decoded((*session).findCoordinator)},
		{apiJoinGroup, 0, 9, 6, decoded((*session).joinGroup)},
		{apiHeartbeat, 0, 4, 4, decoded((*session).heartbeat)},
		{apiLeaveGroup, 0, 5, 4, decoded((*session).leaveGroup)},
		{apiSyncGroup, 0, 5, 4, decoded((*session).syncGroup)},
		{apiDescribeGroups, 0, 6, 5, decoded((*session).describeGroups)},
		{apiListGroups, 0, 5, 3, decoded((*session).listGroups)},
		{apiSASLHandshake, 0, 1, 2, decoded((*session).saslHandshake)},
		{apiVersions, 0, 4, 3, (*session).versions},
		{apiCreateTopics, 2, 7, 5, decoded((*session).createTopics)},
		{apiDeleteTopics, 1, 6, 4, decoded((*session).deleteTopics)},
		{apiDeleteRecords, 0, 2, 2, decoded((*session).deleteRecords)},
		{apiInitProducerID, 0, 4, 2, decoded((*session).initProducerID)},
		{apiOffsetForLeaderEpoch, 2, 4, 4, decoded((*session).offsetForLeaderEpoch)},
		{apiDescribeConfigs, 1, 4, 4, decoded((*session).describeConfigs)},
		{apiAlterConfigs, 0, 2, 2, decoded((*session).alterConfigs)},
		{apiDescribeLogDirs, 1, 4, 2, decoded((*session).describeLogDirs)},
		{apiSASLAuthenticate, 0, 2, 2, decoded((*session).saslAuthenticate)},
		{apiCreatePartitions, 0, 3, 2, decoded((*session).createPartitions)},
		{apiDeleteGroups, 0, 2, 2, decoded((*session).deleteGroups)},
		{apiIncrementalAlterConfigs, 0, 1, 1, decoded((*session).incrementalAlterConfigs)},
		{apiOffsetDelete, 0, 0, 1, decoded((*session).offsetDelete)},
		{apiDescribeCluster, 0, 2, 0, decoded((*session).describeCluster)},
		{apiConsumerHeartbeat, 0, 1, 0, decoded((*session).consumerHeartbeat)},
		{apiDescribeConsumerGroups, 0, 1, 0, decoded((*session).describeConsumerGroups)},
		{apiDescribeTopicPartitions, 0, 0, 0, decoded((*session).describeTopicPartitions)},
		{apiShareHeartbeat, 1, 1, 0, decoded((*session).shareHeartbeat)},
		{apiDescribeShareGroups, 1, 1, 0, decoded((*session).describeShareGroups)},
		{apiShareFetch, 1, 2, 0, decoded((*session).shareFetch)},
		{apiShareAcknowledge, 1, 2, 0, decoded((*session).shareAcknowledge)},
		{apiDescribeShareOffsets, 0, 0, 0, decoded((*session).describeShareOffsets)},
	}
}

// servedOf finds an api; nil is one that is not served.
func servedOf(a api) *served {
	for i := range apis {
		if apis[i].api == a {
			return &apis[i]
		}
	}
	return nil
}
