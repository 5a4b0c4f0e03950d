package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// initProducerID assigns an ID to an idempotent producer. The ID is always new, even if the
// producer has one and requests an epoch bump.
func (s *session) initProducerID(m *kmsg.InitProducerIDRequest) {
	if m.TransactionalID != nil {
		s.initTransactions(m)
		return
	}
	p, response := &plan{session: s}, &kmsg.InitProducerIDResponse{ProducerID: -1, ProducerEpoch: -1}
	done := func(a *mail.Response, e *proto.Error) {
		if response.ErrorCode = groupCodeOf(e); e == nil { // clients retry coordinator errors
			given, ok := a.Body.(*proto.InitProducerResponse)
			core.Assert(ok, "a request for a producer ID must return one")
			response.ProducerID, response.ProducerEpoch = given.ProducerID, given.ProducerEpoch
		}
	}
	if s.conn.May(proto.ResourceCluster, "", access.IdempotentWrite) || s.conn.AllowAnyTopic(proto.RightProduce) == nil {
		p.admin(&proto.InitProducerRequest{}, done)
	} else {
		s.reactor.Stats.Fail(errClusterNotAllowed.Code)
		done(nil, errClusterNotAllowed)
	}
	p.respond(response)
}
