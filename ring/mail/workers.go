package mail

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

// The bodies of MessageListWorkers:
//
//	request   topic ID | partition number u32
//	response  for each worker: length u16 | member ID

// AppendWorkersRequest appends the body of a MessageListWorkers.
func AppendWorkersRequest(b []byte, topic core.TopicID, number core.PartitionNumber) []byte {
	return binary.BigEndian.AppendUint32(append(b, topic[:]...), uint32(number))
}

// ParseWorkersRequest parses the output of AppendWorkersRequest.
func ParseWorkersRequest(body []byte) (topic core.TopicID, number core.PartitionNumber, ok bool) {
	r := core.Decoder{Rest: body}
	copy(topic[:], r.Take(len(topic)))
	number = core.PartitionNumber(r.U32())
	return topic, number, !r.Failed
}

// AppendWorker adds a worker to the response to a MessageListWorkers.
func AppendWorker(b []byte, member string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(member))), member...)
}

// ParseWorkers returns the member IDs in the response to a MessageListWorkers.
func ParseWorkers(body []byte) (members []string, ok bool) {
	r := core.Decoder{Rest: body}
	for len(r.Rest) > 0 && !r.Failed {
		members = append(members, string(r.Take(int(r.U16()))))
	}
	return members, !r.Failed
}
