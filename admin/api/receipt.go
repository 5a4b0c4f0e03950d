package api

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// A receipt has everything that a node needs to settle its job, so it works on any node (ADR 19):
//
//	base64url of: checksum | receiptHeader | topic name, a slash, member ID
//
// The checksum also covers the principal and the group, so that a receipt can't be used for others by
// mistake. It is no secret: the broker checks the permissions, as it does for an SDK worker.

const receiptChecksumBytes = 8

type receiptHeader struct {
	Token     uint64 // a job that was released is delivered again with the same attempt number
	TopicID   pulsemq.TopicID
	Partition uint32
	Offset    int64
	Attempt   uint32
	LeaseMs   uint32
}

func receiptChecksum(principal, group string, body []byte) []byte {
	sum := digestOf(principal, group, string(body))
	return sum[:receiptChecksumBytes]
}

func formatReceipt(principal string, r pulsemq.Receipt, lease time.Duration) string {
	body, _ := binary.Append(nil, binary.BigEndian, receiptHeader{r.Token, r.TopicID, r.Partition,
		r.Offset, uint32(r.Attempt), uint32(lease.Milliseconds())}) // the header has a fixed size
	body = append(body, r.Topic+"/"+r.MemberID...)
	return base64.RawURLEncoding.EncodeToString(append(receiptChecksum(principal, r.Group, body), body...))
}

// parseReceipt returns a receipt and the duration of its first lease.
func parseReceipt(principal, group, text string) (r pulsemq.Receipt, lease time.Duration, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) < receiptChecksumBytes {
		return r, 0, false
	}
	var h receiptHeader
	checksum, body := b[:receiptChecksumBytes], b[receiptChecksumBytes:]
	n, err := binary.Decode(body, binary.BigEndian, &h)
	topic, member, _ := strings.Cut(string(body[n:]), "/")
	r = pulsemq.Receipt{Group: group, MemberID: member, Topic: topic, TopicID: h.TopicID,
		Partition: h.Partition, Offset: h.Offset, Attempt: int(h.Attempt), Token: h.Token}
	return r, time.Duration(h.LeaseMs) * time.Millisecond,
		err == nil && bytes.Equal(checksum, receiptChecksum(principal, group, body))
}
