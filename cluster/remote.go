package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// This file holds the cluster's replicated knowledge of its bucket. See ADR 24.

// RemoteMode says whether the cluster may write to its bucket.
type RemoteMode uint8

// The numbers are stored on disk.
const (
	// RemoteUnused means that the cluster has never uploaded its metadata.
	RemoteUnused RemoteMode = iota
	// RemoteActive means that partitions may upload.
	RemoteActive
	// RemoteFenced means that another cluster may need the same objects. Nothing is uploaded, deleted
	// or offloaded until an operator resumes the cluster.
	RemoteFenced
)

var remoteModeNames = [...]string{RemoteUnused: "unused", RemoteActive: "active", RemoteFenced: "fenced"}

func (m RemoteMode) String() string { return remoteModeNames[m] }

// remoteTokensMax is how many tokens the metadata remembers.
const remoteTokensMax = 64

// RemoteToken is the random number in the key of a snapshot.
type RemoteToken struct {
	Token uint64 // never 0
	Epoch uint64 // the metadata epoch at which it was committed
}

// Remote is the state of the cluster's bucket.
type Remote struct {
	Mode RemoteMode
	// Tokens is ordered from oldest to newest. It is copied on change.
	Tokens []RemoteToken
	// Uploaded is the metadata epoch of the newest snapshot that is known to be in the bucket.
	// UploadedAt is when it was uploaded, in milliseconds since the Unix epoch.
	Uploaded   uint64
	UploadedAt int64
	// Resumed is the metadata epoch at which an operator last resumed the cluster or tried to, or 0.
	Resumed uint64
}

// Newest returns the newest token, which is zero if there is none.
func (r Remote) Newest() RemoteToken {
	if len(r.Tokens) == 0 {
		return RemoteToken{}
	}
	return r.Tokens[len(r.Tokens)-1]
}

func (r *Remote) addToken(token, epoch uint64) {
	kept := r.Tokens[max(0, len(r.Tokens)+1-remoteTokensMax):]
	r.Tokens = append(slices.Clip(kept), RemoteToken{token, epoch})
}

// Remote returns the state of the cluster's bucket.
func (m *Metadata) Remote() Remote { return m.remote }

// Tiering reports whether the cluster uses its bucket, or has a topic that needs it.
func (m *Metadata) Tiering() bool {
	return m.remote.Mode != RemoteUnused || m.tieredTopics > 0 && m.featureLevel >= core.LevelTiering
}

// Uploaded reports whether the bucket has every change that a restore needs. The changes before a
// state was restored from a snapshot count as uploaded, because every new controller uploads anyway.
func (m *Metadata) Uploaded() bool { return m.remote.Uploaded != 0 && m.changed <= m.remote.Uploaded }

// needsUpload reports whether a command that is about to be applied makes the bucket's snapshot out of
// date. The commands of an idle cluster don't.
func (m *Metadata) needsUpload(c Command) bool {
	switch c := c.(type) {
	case *RemoteSet:
		return c.Token != 0
	case *NodeStart:
		n := m.Node(c.Node)
		return n == nil || n.Start != c.Start // otherwise it only renews the node's token
	}
	return true
}

// Owns reports whether a token was the newest at a metadata epoch. A controller uploads only while its
// token is the newest.
func (r Remote) Owns(epoch, token uint64) bool {
	tokens := r.Tokens
	if len(tokens) == remoteTokensMax && epoch < tokens[0].Epoch {
		return true // its token has been forgotten
	}
	at := slices.IndexFunc(tokens, func(t RemoteToken) bool { return t.Token == token })
	return at >= 0 && tokens[at].Epoch <= epoch && (at == len(tokens)-1 || epoch < tokens[at+1].Epoch)
}

// OwnsSnapshot reports whether this cluster can have uploaded the snapshot with the given metadata
// epoch and token.
func (m *Metadata) OwnsSnapshot(epoch, token uint64) bool {
	return epoch <= m.epoch && m.remote.Owns(epoch, token)
}

// ResetRemote prepares a restored cluster's state for a new prefix in the bucket. The caller must
// upload the state under token before the cluster starts, and must not change it any further.
func (m *Metadata) ResetRemote(token uint64, nowMillis int64) {
	core.Assert(token != 0, "a token must not be 0")
	m.remote = Remote{Mode: RemoteActive, Tokens: []RemoteToken{{token, m.epoch}}, Uploaded: m.epoch,
		UploadedAt: nowMillis}
}

// RemoteAction is the change that a RemoteSet makes.
type RemoteAction uint8

// The numbers are stored on disk.
const (
	// RemoteClaim adds the token for the next upload.
	RemoteClaim RemoteAction = iota + 1
	// RemoteFence adds a token, and fences the cluster.
	RemoteFence
	// RemoteRecord records an upload. The first one makes the mode active.
	RemoteRecord
	// RemoteResume records an upload, and makes the mode active even if it was fenced.
	RemoteResume
	// RemoteBeginResume adds a token before the upload of a resume. That upload alone can make an empty
	// bucket look like the right one, so the resume counts from here even if it never finishes.
	RemoteBeginResume
)

// RemoteSet changes the state of the bucket. It needs core.LevelTiering.
type RemoteSet struct {
	Action RemoteAction
	// After is the newest token that the sender knew, or 0. The command is rejected if there is a
	// newer one. A deposed controller therefore can't fence the cluster over its successor's keys.
	After uint64
	// Token is the new token of RemoteClaim, RemoteFence and RemoteBeginResume.
	Token uint64
	// Uploaded and UploadedAt describe the upload of RemoteRecord and RemoteResume.
	Uploaded   uint64
	UploadedAt int64
}

func (*RemoteSet) kind() uint8 { return kindRemoteSet }

func (c *RemoteSet) append(b []byte) []byte {
	return appendUint64s(append(b, byte(c.Action)), c.After, c.Token, c.Uploaded, uint64(c.UploadedAt))
}

func (c *RemoteSet) decode(r *reader) {
	c.Action, c.After, c.Token = RemoteAction(r.U8()), r.U64(), r.U64()
	c.Uploaded, c.UploadedAt = r.U64(), int64(r.U64())
	r.Require(RemoteClaim <= c.Action && c.Action <= RemoteBeginResume)
	r.Require((c.Token == 0) == (c.Action == RemoteRecord || c.Action == RemoteResume))
}

func (m *Metadata) remoteSet(c *RemoteSet) *proto.Error {
	r := &m.remote
	if c.After != r.Newest().Token {
		return proto.CodeNotLeader.Errorf("another node has become the controller; try again")
	}
	if c.Token != 0 {
		r.addToken(c.Token, m.epoch)
	}
	if c.Uploaded > r.Uploaded {
		r.Uploaded, r.UploadedAt = c.Uploaded, c.UploadedAt
	}
	switch {
	case c.Action == RemoteFence:
		r.Mode = RemoteFenced
		m.ids.next += metadataGap // the other cluster may have uploaded partitions with the next IDs
	case c.Action == RemoteRecord && r.Mode == RemoteUnused:
		r.Mode = RemoteActive
	case c.Action == RemoteResume:
		r.Mode, r.Resumed = RemoteActive, m.epoch
	case c.Action == RemoteBeginResume:
		r.Resumed = m.epoch
	}
	return nil
}

func appendUint64s(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// appendRemote appends the bucket's part of a snapshot.
func (m *Metadata) appendRemote(b []byte) []byte {
	r := &m.remote
	b = appendUint64s(append(b, byte(r.Mode)), r.Uploaded, uint64(r.UploadedAt), r.Resumed)
	b = binary.BigEndian.AppendUint32(b, uint32(m.restoredEpoch))
	return appendList(b, r.Tokens, func(b []byte, t RemoteToken) []byte { return appendUint64s(b, t.Token, t.Epoch) })
}

func (m *Metadata) restoreRemote(r *reader) error {
	m.remote = Remote{Mode: RemoteMode(r.U8()), Uploaded: r.U64(), UploadedAt: int64(r.U64()),
		Resumed: r.U64()}
	m.restoredEpoch = core.LeaderEpoch(r.U32())
	for range r.count(8 + 8) {
		m.remote.Tokens = append(m.remote.Tokens, RemoteToken{r.U64(), r.U64()})
	}
	if m.remote.Mode > RemoteFenced || len(m.remote.Tokens) > remoteTokensMax {
		return fmt.Errorf("metadata snapshot: the bucket has the invalid mode %d, or too many tokens (%d)",
			m.remote.Mode, len(m.remote.Tokens))
	}
	return nil
}
