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
	s.scatter(1, &producerIDParts{session: s, response: kmsg.NewPtrInitProducerIDResponse()})
}

type producerIDParts struct {
	session  *session
	response *kmsg.InitProducerIDResponse
}

func (w *producerIDParts) build(_ int, q *mail.Request) (core.ShardID, *proto.Error) {
	if c := w.session.conn; !c.May(proto.ResourceCluster, "", access.IdempotentWrite) &&
		c.AllowAnyTopic(proto.RightProduce) != nil {
		return 0, errClusterNotAllowed
	}
	return w.session.admin(q, &proto.InitProducerRequest{})
}

func (w *producerIDParts) done(_ int, a *mail.Response, e *proto.Error) {
	w.response.ProducerID, w.response.ProducerEpoch = -1, -1
	if e != nil {
		w.response.ErrorCode = groupCodeOf(e) // clients retry coordinator errors
		return
	}
	given, ok := a.Body.(*proto.InitProducerResponse)
	core.Assert(ok, "a request for a producer ID must return one")
	w.response.ProducerID, w.response.ProducerEpoch = given.ProducerID, given.ProducerEpoch
}

func (w *producerIDParts) finish() kmsg.Response { return w.response }
