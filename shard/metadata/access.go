package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// alterAccess changes users and grants. The reactor has already authorized the client.
func (s *Service) alterAccess(r *mail.Request, body *access.Alteration) *proto.Error {
	command, firstUser, err := s.state.PlanAccess(body)
	if err != nil {
		return err
	}
	return s.submit(newChange(s, r, command, &proto.AlterAccessResponse{FirstUser: firstUser},
		uint32(time.Duration(r.Wait).Milliseconds())))
}
