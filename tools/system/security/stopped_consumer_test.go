package security

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Like the SDKs of release 0.7, this worker gives up after one denial, but stays in its group.
func TestAWorkerThatStopsAfterADenialRaisesAnAlert(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.ctx = t.Context() // the alert alone takes half of testTime
	all := requests("jobs", s.topic("jobs"))
	worker := s.user("shop", "see on topic:jobs", "consume on topic:jobs", "join on group:jobs")
	request := join("jobs", "", "jobs")
	request.Kind = proto.GroupKindQueue
	check(worker.Call(s.ctx, request, &proto.JoinGroupResponse{}))
	check(worker.Call(s.ctx, all[proto.CommandLease], &proto.LeaseResponse{}))

	s.change(proto.AccessOpRevoke, "user:shop", "consume on topic:jobs")
	s.awaitEnd(worker, "")
	worker = s.dial(s.tls(), sasl.Secret("shop", constant(secret)))
	s.expectDenied(true, worker, all[proto.CommandLease])
	s.change(proto.AccessOpGrant, "user:shop", "consume on topic:jobs")
	check(s.send(s.ops, "jobs", nil))

	detail := func() string {
		check(worker.Call(s.ctx, all[proto.CommandMetadata], &proto.MetadataResponse{})) // keeps the connection open
		for _, f := range must(operate.GetOverview(s.ctx, s.ops.Admin())).Findings {
			if f.Alert == alert.GroupStopped && f.Subject == "jobs" {
				return f.Detail
			}
		}
		return ""
	}
	processtest.Eventually(t, func() bool { return detail() != "" })
	s.says(detail(), `("user:shop") last got NOT_ALLOWED for topic jobs`)
	if _, err := operate.GetOverview(s.ctx, s.client(pulsemq.ClientUser("shop", secret)).Admin()); !errors.Is(err, pulsemq.ErrNotAllowed) {
		t.Errorf("a user without the operate permission got %v, want NOT_ALLOWED", err)
	}
	check(worker.Call(s.ctx, all[proto.CommandLease], &proto.LeaseResponse{}))
	processtest.Eventually(t, func() bool { return detail() == "" })
}
