package metadata

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// An operator resumes a cluster that is fenced, or whose bucket was lost or replaced. The controller
// does that in one round, and never on its own: a request that fails leaves no permission behind to
// start over in an empty bucket later.

// alterRemote handles an operator's request to resume the cluster.
func (r *remoteControl) alterRemote(request *mail.Request, body *proto.AlterRemoteRequest) *proto.Error {
	r.run()
	switch {
	case body.Action != proto.RemoteActionResume || body.Topic != "":
		return proto.CodeInvalidRequest.Errorf("the only action that applies to the whole cluster is resume")
	case r.term == 0:
		return errNotController
	case r.resume != nil:
		return port.Overloaded("the cluster is already being resumed")
	case !r.service.state.Tiering():
		r.shard.Reply(request, &proto.AlterRemoteResponse{})
		return nil
	}
	if r.round != nil { // its list may be older than the operator's repairs
		r.round.cancel()
		r.round = nil
	}
	r.resume = new(port.RequestTimeout)
	r.shard.StartTimeout(r.resume, request)
	r.schedule()
	return nil
}

// resume makes the listed place the cluster's bucket, with no other cluster's snapshots in it. The
// new token proves that the foreign keys are not those of a newer controller.
func (d *round) resume() {
	r := d.control
	d.addToken(cluster.RemoteBeginResume, func() {
		d.upload(cluster.RemoteResume, d.foreign, func() {
			r.status.Foreign, r.status.FenceReason = nil, ""
			r.sight(d.startedAt)
			r.respondToResume(nil)
			d.succeed()
		})
	})
}

// respondToResume responds to the operator's request, if there is one.
func (r *remoteControl) respondToResume(err *proto.Error) {
	waiting := r.resume
	switch r.resume = nil; {
	case waiting == nil || !waiting.Stop():
	case err != nil:
		r.shard.Reject(&waiting.Request, err)
	default:
		r.shard.Reply(&waiting.Request, &proto.AlterRemoteResponse{})
	}
}
