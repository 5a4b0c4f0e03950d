package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/netio"
)

// A stopping node rejects most requests with an error that sends the client to another node. Admin requests
// have no error that every client retries, so the node serves them until it closes the connection, as Kafka does.

// A stopping node starts admin requests for adminStartTime, and waits for them until adminFinishTime. Otherwise,
// busy clients or a lost quorum could delay the shutdown until its timeout.
const (
	adminStartTime  = int64(time.Second)
	adminFinishTime = int64(5 * time.Second)
)

func isAdmin(a api) bool {
	switch a {
	case apiCreateTopics, apiDeleteTopics, apiCreatePartitions, apiDeleteRecords, apiDescribeLogDirs,
		apiDescribeConfigs, apiAlterConfigs, apiIncrementalAlterConfigs, apiAlterReassignments, apiListReassignments,
		apiDescribeACLs, apiCreateACLs, apiDeleteACLs, apiDescribeQuotas, apiAlterQuotas,
		apiDescribeSCRAMUsers, apiAlterSCRAMUsers, apiListGroups, apiListTransactions, apiDescribeProducers:
		return true
	}
	return false
}

// tooLateFor reports whether a is an admin request, and the node has been stopping for at least limit.
func (r *reactor) tooLateFor(a api, limit int64) bool {
	if r.Phase() == netio.Serving {
		return false
	}
	if r.stoppingSince == nil {
		r.stoppingSince = new(r.Uptime())
	}
	return isAdmin(a) && r.Uptime()-*r.stoppingSince >= limit
}

// rejectsForShutdown reports whether the request in progress may send no more work to the shards.
func (s *session) rejectsForShutdown() bool {
	return s.reactor.Phase() != netio.Serving && (s.ended || !isAdmin((*s.exchanges.Front()).api))
}
