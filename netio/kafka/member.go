package kafka

import (
	"cmp"
	"crypto/rand"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Requests from group members are forwarded unchanged to the coordinator, in package shard/group.

// forward sends a request to the group's coordinator. If that fails, it calls the rejected function
// to build the error response.
func (s *session) forward(command *mail.KafkaCommand, rejected func(*proto.Error) kmsg.Response) {
	var response any
	p := &plan{session: s}
	p.group(command, func(a *mail.Response, e *proto.Error) {
		if e != nil {
			response = rejected(e)
		} else {
			response = a.Body
		}
	})
	p.next(func() {
		if wide, ok := response.(*mail.WideJoin); ok {
			s.streamJoin(wide)
			return
		}
		s.respond(response.(kmsg.Response))
	})
}

func (s *session) joinGroup(m *kmsg.JoinGroupRequest) {
	command := &mail.KafkaCommand{Group: m.Group, Request: m,
		InitialDelay: s.reactor.settings.InitialRebalanceDelay}
	// Assignors sort by member ID, so a static member's ID starts with its stable instance ID.
	command.NewMemberID = *cmp.Or(m.InstanceID, &s.conn.Client.Name) + "-" + rand.Text()
	// All members wait at the same time, so neither the request's bytes nor m may stay in memory.
	x, member := *s.exchanges.Front(), m.MemberID
	s.reactor.PutBuffer(x.body)
	if x.join, x.body = command, nil; x.memory.Large() {
		s.releaseHeld(x.held)
		x.held = 0
	}
	s.forward(command, func(e *proto.Error) kmsg.Response {
		if !e.Code.Retriable() { // the response has no error message field
			s.reactor.logRateLimited(slog.LevelWarn, "a Kafka client could not join its group",
				[]any{"remote", s.conn.Remote(), "error", e.Error()})
		}
		return &kmsg.JoinGroupResponse{ErrorCode: groupCodeOf(e), Generation: -1, MemberID: member}
	})
}

// memberCodeOf is like groupCodeOf, but reports a coordinator that is still loading as not
// available. It is for requests in which clients treat the "loading" error as fatal.
func memberCodeOf(e *proto.Error) int16 {
	if c := groupCodeOf(e); c != int16(codeCoordinatorLoading) {
		return c
	}
	return int16(codeCoordinatorNotAvailable)
}

func (s *session) syncGroup(m *kmsg.SyncGroupRequest) {
	command := &mail.KafkaCommand{Group: m.Group, Request: m, Truncated: (*s.exchanges.Front()).truncated}
	s.forward(command, func(e *proto.Error) kmsg.Response {
		return &kmsg.SyncGroupResponse{ErrorCode: memberCodeOf(e)}
	})
}

func (s *session) heartbeat(m *kmsg.HeartbeatRequest) {
	s.forward(&mail.KafkaCommand{Group: m.Group, Request: m}, func(e *proto.Error) kmsg.Response {
		return &kmsg.HeartbeatResponse{ErrorCode: memberCodeOf(e)}
	})
}

func (s *session) leaveGroup(m *kmsg.LeaveGroupRequest) {
	s.forward(&mail.KafkaCommand{Group: m.Group, Request: m}, func(e *proto.Error) kmsg.Response {
		return &kmsg.LeaveGroupResponse{ErrorCode: groupCodeOf(e)}
	})
}

func (s *session) consumerHeartbeat(m *kmsg.ConsumerGroupHeartbeatRequest) {
	command := &mail.KafkaCommand{Group: m.Group, Request: m}
	if m.MemberID == "" {
		command.NewMemberID = rand.Text()
	}
	s.forward(command, func(e *proto.Error) kmsg.Response {
		return &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: groupCodeOf(e),
			ErrorMessage: &e.Text}
	})
}
