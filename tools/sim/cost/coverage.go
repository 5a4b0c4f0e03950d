package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// exemptions lists the request types that no kind of client sends, by reason.
var exemptions = map[string]string{
	"The simulated broker has no authentication or access control.": `AUTH ALTER_ACCESS DESCRIBE_ACCESS SASLHandshake
		SASLAuthenticate DescribeACLs CreateACLs DeleteACLs DescribeClientQuotas AlterClientQuotas
		DescribeUserSCRAMCredentials AlterUserSCRAMCredentials`,
	"Package admin serves it, and is not simulated.": `DESCRIBE_BROKER CLOSE_CONNECTION ACKNOWLEDGE_ALERT`,
	"It needs a cluster, a second cluster or a bucket.": `DESCRIBE_CLUSTER DESCRIBE_REPLICAS ALTER_CLUSTER DESCRIBE_REMOTE
		ALTER_REMOTE MIRROR EXPORT_JOBS IMPORT_JOBS EXPORT_SCHEDULED IMPORT_SCHEDULED AlterPartitionAssignments
		ListPartitionReassignments OffsetForLeaderEpoch`,
	"Its cost depends on scheduled messages, dead letters or producers, which are not dimensions here.": `CANCEL_SCHEDULED
		DESCRIBE_SCHEDULED ALTER_SCHEDULE DESCRIBE_DEAD_LETTERS MARK_DEAD_LETTERS FIND_JOB DESCRIBE_TRANSACTIONS
		DescribeTransactions DescribeProducers`,
	"An operator sends it by hand. It is not part of a client's life or of a scrape.": `DELETE_RECORDS VERIFY_TOPIC FENCE_GROUP
		DELETE_GROUP DELETE_OFFSETS ALTER_QUEUE ABORT_TRANSACTION DeleteRecords AlterConfigs DeleteGroups OffsetDelete
		DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets BALANCE_SHARDS APPLY_CHANGES`,
}

// servedRequests returns the names of the request types of both protocols.
func servedRequests() (names []string, err error) {
	for _, c := range proto.Commands() {
		if c.Request && c.Served {
			names = append(names, c.Command.String())
		}
	}
	err = runScene(256*core.MiB, func(s *scene) {
		s.run(func(a *actor) {
			a.connect(true)
			for _, k := range ask[*kmsg.ApiVersionsResponse](a, &kmsg.ApiVersionsRequest{}).ApiKeys {
				names = append(names, kmsg.NameForKey(k.ApiKey))
			}
		}, s.newActor("versions", nil))
	})
	return names, err
}

// checkCoverage requires each request type to be either sent or exempt.
func checkCoverage(served []string) (err error) {
	var exempt []string
	for _, names := range exemptions {
		exempt = append(exempt, strings.Fields(names)...)
	}
	for _, name := range served {
		if sent[name] == slices.Contains(exempt, name) {
			err = errors.Join(err, fmt.Errorf("%s must be either sent by a kind of client or listed in exemptions", name))
		}
	}
	return err
}
