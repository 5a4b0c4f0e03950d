package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// lease creates, changes or closes a subscription that pushes leased records to a member.
func (s *session) lease(id uint64, p []byte) *proto.Error {
	m := new(proto.LeaseRequest)
	if err := m.Decode(p); err != nil {
		return proto.AsError(err)
	}
	e := validateLease(m)
	if e == nil && m.Group != "" { // later changes apply to the same group
		_, e = s.groupScope(proto.CommandLease, m.Group)
	}
	if e != nil {
		for i := range m.Add {
			s.readFailed(m.Add[i].TopicID, e)
		}
		return e
	}
	c := &subscriptionChange{id: id, subscription: m.Subscription, close: m.Close,
		release: m.Release, remove: m.Remove, credit: uint64(m.CreditRecords), additions: (*leaseAdditions)(m)}
	return c.begin(s, true, func(sub *subscription) credit {
		sub.group, sub.member = m.Group, m.MemberID
		return newRecordCredit(sub)
	})
}

// leaseAdditions are the partitions that a LEASE adds.
type leaseAdditions proto.LeaseRequest

func (a *leaseAdditions) count() int { return len(a.Add) }

func (a *leaseAdditions) partition(i int) (topic [16]byte, number, cookie uint32) {
	add := &a.Add[i]
	return add.TopicID, add.Partition, 0
}

func (a *leaseAdditions) build(sub *subscription, i int, q *mail.Request) *proto.Error {
	add := &a.Add[i]
	switch {
	case add.OwnerEpoch < 0:
		return proto.CodeInvalidRequest.Errorf("invalid owner_epoch %d: must be the epoch of an assignment",
			add.OwnerEpoch)
	case add.StartOffset < -1:
		return proto.CodeInvalidRequest.Errorf("invalid start_offset %d: must be an offset, or -1 to set no starting offset for the group",
			add.StartOffset)
	case add.ReceivedEnd < 0:
		return proto.CodeInvalidRequest.Errorf("invalid received_end %d: must be an offset, or 0 if it is unknown",
			add.ReceivedEnd)
	}
	q.Kind, q.Wait = mail.RequestLease, sub.session.reactor.settings.RequestTimeout
	q.LeaderEpoch = core.LeaderEpoch(add.LeaderEpoch)
	q.Body = &mail.Lease{
		Group: sub.group, Member: sub.member, Owner: add.OwnerEpoch,
		Start: core.Offset(add.StartOffset), TimeoutMillis: a.AckTimeoutMs,
		Workers: a.Workers, ReceivedEnd: add.ReceivedEnd,
	}
	return nil
}

func (a *leaseAdditions) response(subscription uint64,
	errors []proto.PartitionError) proto.Message {
	return &proto.LeaseResponse{Subscription: subscription, Errors: errors}
}

// validateLease validates the fields that are specific to LEASE.
func validateLease(m *proto.LeaseRequest) *proto.Error {
	invalid := proto.CodeInvalidRequest.Errorf
	switch {
	case m.AckTimeoutMs != 0 && !validLeaseTimeout(m.AckTimeoutMs):
		return invalidLeaseTimeout("ack_timeout_ms", m.AckTimeoutMs)
	case m.Subscription != 0 && (m.Group != "" || m.MemberID != ""):
		return invalid("group and member_id must be empty for an existing subscription; set them only in the LEASE that creates it")
	case m.Release && !m.Close:
		return invalid("release can be set only together with close")
	case m.Subscription != 0 || m.Close:
		return nil
	case m.MemberID == "" || len(m.MemberID) > core.MemberIDBytesMax:
		return invalid("member_id is %d bytes; it must be 1 to %d", len(m.MemberID),
			core.MemberIDBytesMax)
	}
	if problem := core.GroupNameProblem(m.Group); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	return nil
}

// Limits on a lease's duration and on the redelivery delay after a nack, in milliseconds.
const (
	leaseMillisMin = uint32(proto.LeaseTimeoutMsMin)
	leaseMillisMax = uint32(proto.LeaseTimeoutMsMax)
	nackMillisMax  = uint32(proto.NackDelayMsMax)
)

func validLeaseTimeout(ms uint32) bool { return ms >= leaseMillisMin && ms <= leaseMillisMax }

func invalidLeaseTimeout(field string, ms uint32) *proto.Error {
	e := proto.CodeInvalidTimeout.Errorf("%s is %s, but it must be %s to %s", field,
		core.FormatMillis(int64(ms)), core.FormatMillis(int64(leaseMillisMin)),
		core.FormatMillis(int64(leaseMillisMax)))
	e.Limit = uint64(min(max(ms, leaseMillisMin), leaseMillisMax))
	return e
}
