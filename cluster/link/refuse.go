package link

import "strings"

// Reason says in a byte why a connection ends.
type Reason uint8

const (
	ReasonProtocol    Reason = iota + 1 // bytes that make no sense
	ReasonSelf                          // the node itself, or a copy of its folder
	ReasonCluster                       // another cluster
	ReasonLevels                        // no common feature level
	ReasonIncarnation                   // another data folder than the registered one
	ReasonStart                         // an old copy of the data folder
	ReasonNode                          // another node than the one that was dialed
	ReasonMemory                        // no memory for what was sent
	ReasonSilence                       // nothing was heard for too long
	ReasonReplaced                      // a newer connection for the same link
	ReasonRemoved                       // the link is given up
	ReasonNumber                        // another node has its number
	ReasonRetired                       // the node was decommissioned or replaced; release 0.2 gets ReasonIncarnation
)

const (
	refuseBytesMin = 1

	// RefuseTextBytesMax bounds the words of a refusal.
	RefuseTextBytesMax = 1000
)

// Refusal is why a node ends a connection, in words for the operators of both sides.
type Refusal struct {
	Reason Reason
	Text   string
	// Theirs tells that the other node refuses, and not this one.
	Theirs bool
}

func (r *Refusal) Error() string { return r.Text }

// AppendRefuse appends a REFUSE. Words beyond the limit are cut.
func AppendRefuse(b []byte, r *Refusal) []byte {
	b, start := begin(b)
	b = append(b, byte(r.Reason))
	b = append(b, r.Text[:min(len(r.Text), RefuseTextBytesMax)]...)
	return finish(b, start, KindRefuse, 0)
}

// decodeRefuse reads the head of a REFUSE.
func decodeRefuse(head []byte) *Refusal {
	return &Refusal{Reason: Reason(head[0]), Text: strings.ToValidUTF8(string(head[1:]), ""),
		Theirs: true}
}
