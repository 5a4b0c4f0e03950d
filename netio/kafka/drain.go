package kafka

import (
	"time"

	"github.com/pulsemq/pulsemq/netio"
)

// A stopping node rejects most requests with an error that sends the client to another node. Admin requests
// have no error that every client retries, so the node serves them until it closes the connection, as Kafka does.

// adminDrainTime is how long a stopping node starts admin requests. Without a limit, busy clients could
// delay the shutdown until its timeout.
const adminDrainTime = int64(time.Second)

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

// tooLateFor reports whether the connection must be closed instead of starting a request.
func (r *reactor) tooLateFor(a api) bool {
	if r.Phase() == netio.Serving || !isAdmin(a) {
		return false
	}
	if r.adminUntil == 0 {
		r.adminUntil = r.Uptime() + adminDrainTime
	}
	return r.Uptime() >= r.adminUntil
}

// rejectsForShutdown reports whether the request in progress may send no more work to the shards.
func (s *session) rejectsForShutdown() bool {
	return s.reactor.Phase() != netio.Serving && (s.ended || !isAdmin((*s.exchanges.Front()).api))
}
