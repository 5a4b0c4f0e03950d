package cluster

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// AccessAlter changes users, roles, grants and quotas. It records who made the change and when, so
// the history of permissions is replicated too.
//
//	by | at u64 | key 32 bytes | the payload of an ALTER_ACCESS request, as a string
//	| with kindAccessAlterChecked: the sign-in methods u8
type AccessAlter struct{ access.Alteration }

func (c *AccessAlter) kind() uint8 {
	if c.SignIn != 0 {
		return kindAccessAlterChecked
	}
	return kindAccessAlter
}

func (c *AccessAlter) append(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint64(appendText(b, c.By), c.AtMs), c.Key[:]...)
	if b = appendText(b, c.changes()); c.SignIn != 0 {
		b = append(b, byte(c.SignIn))
	}
	return b
}

func (c *AccessAlter) changes() string {
	return string((&proto.AlterAccessRequest{Changes: c.Changes}).AppendTo(nil))
}

func (c *AccessAlter) decode(r *reader) {
	c.By, c.AtMs = r.text(), r.U64()
	copy(c.Key[:], r.Take(len(c.Key)))
	var request proto.AlterAccessRequest
	payload := r.text()
	err := request.Decode([]byte(payload))
	// The wire decoder skips unknown tags, which here would mean applying only part of a change.
	// Encoding the changes again and comparing the bytes detects that.
	c.Changes = request.Changes
	r.Require(err == nil && c.changes() == payload)
	if c.SignIn != 0 {
		c.SignIn = access.SignIn(r.U8())
		r.Require(c.SignIn&^access.AnySignIn == 0)
	}
}

// accessAlterBytesMax keeps the command small enough for one message between nodes.
const accessAlterBytesMax = 512 << 10

// PlanAccess is like PlanCreate, for users and grants. It also reports whether the change creates
// the first user.
func (m *Metadata) PlanAccess(a *access.Alteration) (c *AccessAlter, firstUser bool,
	err *proto.Error) {
	c = &AccessAlter{*a}
	if m.FeatureLevel() < core.LevelSafeguards {
		c.Changes = access.WithoutExtraVerifiers(c.Changes)
	}
	if m.FeatureLevel() < core.LevelIntegrity {
		c.SignIn = 0 // only this node checks it, so concurrent changes on two nodes can still lock everyone out
	}
	if err := m.Allowed(c); err != nil {
		return nil, false, err
	}
	// Only stored ACLs imply changes, so the feature level allows those too.
	if c.Changes, err = m.access.Expand(&c.Alteration); err != nil {
		return nil, false, err
	}
	if n := len(c.changes()); n > accessAlterBytesMax && !a.InBatch {
		return nil, false, proto.CodeInvalidRequest.Errorf(
			"the changes total %d bytes, but the limit is %d: split them into several requests", n,
			accessAlterBytesMax)
	}
	checked := c.Alteration
	checked.SignIn = a.SignIn
	next, err := m.access.Apply(&checked)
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

// Access returns the view's policy, for access.Of.
func (v *view) Access() *access.Policy { return v.state.access }

// otherTopic returns how an error message should refer to a topic that the request did not name. If
// the cluster has an access policy, the name is hidden, because the client might not have
// permission to see it.
func (m *Metadata) otherTopic(name string) string {
	if m.access != access.Empty {
		return "another topic"
	}
	return name
}
