package cluster

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// AccessAlter changes users, roles, grants and quotas. It says who asked and when, so the history
// of rights is replicated with them.
//
//	by | at u64 | key 32 bytes | the payload of a request of ALTER_ACCESS, as a text
type AccessAlter struct{ access.Alteration }

func (*AccessAlter) kind() uint8 { return kindAccessAlter }

func (c *AccessAlter) append(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint64(appendText(b, c.By), c.AtMs), c.Key[:]...)
	return appendText(b, c.changes())
}

func (c *AccessAlter) changes() string {
	return string((&proto.AlterAccessRequest{Changes: c.Changes}).AppendTo(nil))
}

func (c *AccessAlter) decode(r *reader) {
	c.By, c.AtMs = r.text(), r.u64()
	copy(c.Key[:], r.take(len(c.Key)))
	var request proto.AlterAccessRequest
	payload := r.text()
	err := request.Decode([]byte(payload))
	// The wire skips tags that it does not know. Here that would be a change half understood.
	if c.Changes = request.Changes; err != nil || c.changes() != payload {
		r.short = true
	}
}

// accessAlterBytesMax keeps the command within what one message between nodes carries.
const accessAlterBytesMax = 512 << 10

// PlanAccess is PlanCreate for users and grants. It also says whether the first user is made.
func (m *Metadata) PlanAccess(a *access.Alteration) (c *AccessAlter, firstUser bool,
	err *proto.Error) {
	c = &AccessAlter{*a}
	if m.FeatureLevel() < core.LevelSafeguards {
		c.Changes = access.WithoutExtraVerifiers(c.Changes)
	}
	if err := m.Allowed(c); err != nil {
		return nil, false, err
	}
	if n := len(c.changes()); n > accessAlterBytesMax {
		return nil, false, proto.CodeInvalidRequest.Errorf(
			"the changes total %d bytes, but the limit is %d: split them into several requests", n,
			accessAlterBytesMax)
	}
	next, err := m.access.Apply(&c.Alteration)
	if err != nil {
		return nil, false, err
	}
	return c, next.HadUser() && !m.access.HadUser(), nil
}

func (m *Metadata) accessAlter(c *AccessAlter) *proto.Error {
	next, err := m.access.Apply(&c.Alteration)
	if err == nil {
		m.access = next
	}
	return err
}

// Access is what access.Of finds.
func (v *view) Access() *access.Policy { return v.access }

// otherTopic is how a refusal names a topic that its request has not named. Where there are grants
// the one who asks may have no right to know of it.
func (m *Metadata) otherTopic(name string) string {
	if m.access != access.Empty {
		return "another topic"
	}
	return name
}
