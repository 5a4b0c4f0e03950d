package group

import (
	"encoding/binary"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Kafka's share groups (KIP-932) are queue groups. Their members send a partition's leader neither
// their epoch nor where to start, so the leader's node asks the coordinator. The request and the
// response have this body:
//
//	earliest i32 | lease milliseconds i32 | member id to the end
const shareSettingsBytes = 4 + 4

func appendShareSettings(b []byte, s mail.ShareSettings) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(s.Earliest))
	return binary.BigEndian.AppendUint32(b, uint32(s.LeaseMillis))
}

func parseShareSettings(b []byte) (s mail.ShareSettings, rest []byte) {
	if len(b) < shareSettingsBytes {
		return mail.ShareSettings{Earliest: -1, LeaseMillis: -1}, nil
	}
	return mail.ShareSettings{Earliest: int32(binary.BigEndian.Uint32(b)),
		LeaseMillis: int32(binary.BigEndian.Uint32(b[4:]))}, b[shareSettingsBytes:]
}

// heartbeatShare handles ShareGroupHeartbeat as a consumer heartbeat with no partitions to release.
func (c *Coordinator) heartbeatShare(r *mail.Request, b *kmsg.ShareGroupHeartbeatRequest,
	command *mail.GroupCommand) *proto.Error {
	beat := &kmsg.ConsumerGroupHeartbeatRequest{Group: b.GroupID, MemberID: b.MemberID,
		MemberEpoch: b.MemberEpoch, SubscribedTopicNames: b.SubscribedTopicNames}
	if b.SubscribedTopicNames != nil {
		beat.RebalanceTimeoutMillis = math.MaxInt32
	}
	return c.heartbeatConsumer(r, beat, Queue, command)
}

// ForwardShareGroup handles mail.RequestShareGroup. It asks the coordinator, which may be on another node.
func (m *Shard) ForwardShareGroup(r *mail.Request) {
	request, b := *r, r.Body.(*mail.ShareGroup)
	call := m.NewFanout(func(response *mail.Message) {
		if response.Code != proto.CodeNone {
			m.Reject(&request, response.Code.Errorf("group %s: %v", core.Quote(b.Group),
				response.Code))
			return
		}
		b.Epoch = response.OwnerEpoch()
		b.Settings, _ = parseShareSettings(response.Body)
		m.Reply(&request, b)
	})
	call.Send(&mail.Message{Kind: mail.MessageShareGroup, Partition: r.Partition,
		Group: b.Group, Body: append(appendShareSettings(nil, b.Settings), b.Member...)})
	call.Await(offsetsTimeout, func(complete bool) {
		if !complete {
			m.Reject(&request, port.ErrTimedOutRequest)
		}
	})
}

// ShareGroup handles mail.MessageShareGroup. A request that changes the settings gets no response
// until the change is durable. The sender keeps retrying, and a later retry gets the response.
func (c *Coordinator) ShareGroup(r *mail.Message) {
	change, member := parseShareSettings(r.Body)
	var response mail.Message
	response.SetOwnerEpoch(-1)
	if change.Earliest >= 0 || change.LeaseMillis >= 0 {
		e, err := c.getOrCreate(r.Group, Queue)
		switch {
		case err != nil:
			response.Code = err.Code
		case e.Kind != Queue:
			response.Code = proto.CodeGroupKindMismatch
		default:
			if e.changeShareSettings(change, r); e.Dirty || c.inFlight(e) {
				return
			}
		}
	}
	var settings mail.ShareSettings
	if e := c.ByName[r.Group]; e != nil && e.Kind == Queue {
		settings = e.shareSettings
		if m := e.Member(string(member)); m != nil {
			response.SetOwnerEpoch(m.Epoch)
		}
	}
	response.Body = appendShareSettings(nil, settings)
	c.shard().RespondToRPC(r.From, r.RequestID, response)
}

// changeShareSettings applies a request only once, so that a retry cannot undo a later change.
func (e *groupState) changeShareSettings(change mail.ShareSettings, r *mail.Message) {
	if e.changedBy == nil {
		e.changedBy = make(map[mail.Address]uint64)
	}
	if r.RequestID <= e.changedBy[r.From] {
		return
	}
	e.changedBy[r.From], e.Dirty = r.RequestID, true
	if change.Earliest >= 0 {
		e.shareSettings.Earliest = change.Earliest
	}
	if change.LeaseMillis >= 0 {
		e.shareSettings.LeaseMillis = change.LeaseMillis
	}
	e.coordinator.Changed(e)
}
