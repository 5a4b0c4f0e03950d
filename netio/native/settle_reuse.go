package native

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A small SETTLE that only acks jobs allocates nothing, because the reactor reuses its names and its body.

// settleNamesMax bounds the workers whose names a reactor keeps. When there are more, it forgets all of them.
const settleNamesMax = 1024

// settleDecoder decodes SETTLE requests. It copies and validates a worker's names only once.
type settleDecoder struct {
	names   map[string]settleNames // by their encoding, with which a request begins
	payload []byte
	ranges  []proto.SettledRange
}

type settleNames struct{ group, member string }

// decode decodes a request and validates its names. The ranges are valid until the next call.
func (d *settleDecoder) decode(p []byte) (proto.SettleRequest, *proto.Error) {
	rest := skipString(skipString(p))
	key := p[:len(p)-len(rest)]
	if names, ok := d.names[string(key)]; ok && len(p) <= smallPayloadBytesMax {
		// Decode would copy the names, so it gets the request with two empty strings in their place.
		d.payload = append(append(d.payload[:0], 0, 0), rest...)
		if m := (proto.SettleRequest{Ranges: d.ranges}); m.Decode(d.payload) == nil {
			m.Group, m.MemberID, d.ranges = names.group, names.member, m.Ranges
			return m, nil
		}
	}
	var m proto.SettleRequest
	if err := m.Decode(p); err != nil {
		return m, proto.AsError(err)
	}
	if e := validateSettleNames(&m); e != nil {
		return m, e
	}
	if d.names == nil || len(d.names) >= settleNamesMax {
		d.names = map[string]settleNames{}
	}
	d.names[string(key)] = settleNames{m.Group, m.MemberID}
	return m, nil
}

// skipString returns the bytes after the encoded string at the start of p, or nil if p is too short.
func skipString(p []byte) []byte {
	size, n := binary.Uvarint(p)
	if n <= 0 || size > uint64(len(p)-n) {
		return nil
	}
	return p[n+int(size):]
}

// settleBodies holds the bodies that shards have returned. Those in list i have room for 1<<i ranges, so a short
// request never ties up a long body. A list is full when it has room for core.SettleRangesMax ranges in total.
type settleBodies [9][]*mail.Settle

// get returns a body with a copy of a valid request's names and ranges.
func (lists *settleBodies) get(m *proto.SettleRequest) *mail.Settle {
	i := bits.Len(uint(len(m.Ranges) - 1))
	notAck := func(r proto.SettledRange) bool { return r.Outcome != proto.SettlementAck }
	var b *mail.Settle
	switch {
	case i >= len(lists) || m.Transaction != nil || slices.ContainsFunc(m.Ranges, notAck):
		b = new(mail.Settle)
	case len(lists[i]) == 0:
		b = &mail.Settle{Ranges: make([]proto.SettledRange, 1<<i),
			Response: &proto.SettleResponse{Ranges: make([]proto.SettledResult, 1<<i)}}
	default:
		last := len(lists[i]) - 1
		b = lists[i][last]
		lists[i] = slices.Delete(lists[i], last, last+1)
	}
	b.Group, b.Member, b.Ranges = m.Group, m.MemberID, append(b.Ranges[:0], m.Ranges...)
	if b.Response != nil {
		b.Response.Ranges = b.Response.Ranges[:len(b.Ranges)]
	}
	return b
}

// put keeps a body that a shard has returned, unless its list is full.
func (lists *settleBodies) put(b *mail.Settle) {
	if i := bits.Len(uint(len(b.Ranges) - 1)); len(lists[i])<<i < core.SettleRangesMax {
		b.Group, b.Member = "", ""
		clear(b.Response.Ranges)
		lists[i] = append(lists[i], b)
	}
}
