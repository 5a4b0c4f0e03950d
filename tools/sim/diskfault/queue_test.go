package diskfault

import (
	"fmt"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// wrongJob describes a job whose state is not the one in the model, or returns "".
func (r *run) wrongJob(t *topic) string {
	for _, offset := range slices.Sorted(maps.Keys(t.jobs)) {
		if got := r.findJob(&proto.FindJobRequest{Group: t.group(), TopicID: t.id, Offset: offset}, t.name); got != t.jobs[offset] {
			return fmt.Sprintf("job %d of %s is %v, want %v", offset, t.name, got, t.jobs[offset])
		}
	}
	return ""
}

// findJob follows a lookup from one topic's leader to the next.
func (r *run) findJob(request *proto.FindJobRequest, name string) proto.JobState {
	m, e := r.ask(r.leaderOf(name), request, proto.CodeUnknownGroup) // until its first lease
	if e != nil {
		return proto.JobStateUnknown
	}
	response := m.(*proto.FindJobResponse)
	if response.NextTopic == "" {
		return response.Job.State
	}
	request.TopicID, request.Cursor = r.topicID(response.NextTopic), response.Cursor
	return r.findJob(request, response.NextTopic)
}

// runJobs runs a worker until all jobs have the states in the model. It rejects those that must be dead.
func (r *run) runJobs(t *topic) {
	r.await(func() string {
		r.work(t)
		return r.wrongJob(t)
	})
}

// work joins the topic's queue group, and settles jobs until none arrives for a while. It gives up at any error.
func (r *run) work(t *topic) {
	const member, idleTime = "worker", 100e6
	joined := ask[*proto.JoinGroupResponse](r, r.leaderOf(client.GroupsTopic), &proto.JoinGroupRequest{Group: t.group(),
		Kind: proto.GroupKindQueue, MemberID: member, SessionTimeoutMs: 300_000, RebalanceTimeoutMs: 300_000, Topics: []string{t.name}})
	leader := r.leaderOf(t.name)()
	p := r.conn(leader)
	if p == nil || len(joined.Assignment.Topics) == 0 {
		return
	}
	defer p.Close()
	var leases []proto.LeasedRange
	p.Leased = func(_ uint64, m *proto.LeasedPush) { leases = append(leases, m.Leases...) }
	_, e := r.try(leader, &proto.LeaseRequest{Group: t.group(), MemberID: member, CreditRecords: 1000, Add: []proto.LeasePartition{{
		TopicID: t.id, LeaderEpoch: -1, OwnerEpoch: joined.Assignment.Topics[0].Partitions[0].OwnerEpoch, StartOffset: t.start}}})
	for e == nil && r.until(idleTime, func() bool { return len(leases) > 0 }) {
		request := &proto.SettleRequest{Group: t.group(), MemberID: member, TopicID: t.id}
		for _, lease := range leases {
			for offset := lease.BaseOffset; offset < lease.NextOffset; offset++ {
				outcome := proto.SettlementAck
				if t.jobs[offset] == proto.JobStateDead {
					outcome = proto.SettlementReject
				}
				request.Ranges = append(request.Ranges,
					proto.SettledRange{BaseOffset: offset, NextOffset: offset + 1, Attempt: lease.Attempt, Outcome: outcome})
			}
		}
		leases = nil
		_, e = r.try(leader, request)
	}
}
