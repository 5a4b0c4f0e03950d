package link

import "strings"

// Reason is the code for why a connection was closed.
type Reason uint8

const (
	ReasonProtocol    Reason = iota + 1 // invalid data
	ReasonSelf                          // the node itself, or a copy of its directory
	ReasonCluster                       // another cluster
	ReasonLevels                        // no common feature level
	ReasonDirectoryID                   // not the registered data directory
	ReasonOldCopy                       // an old copy of the data directory
	ReasonNode                          // not the node that was dialed
	ReasonMemory                        // no memory for what was sent
	ReasonTimeout                       // nothing was heard for too long
	ReasonReplaced                      // a newer connection for the same link
	ReasonRemoved                       // the link was removed
	ReasonDuplicateID                   // another node has the same ID
	ReasonRetired                       // decommissioned or replaced
)

const (
	rejectionBytesMin = 1

	// RejectionTextBytesMax limits the text of a rejection.
	RejectionTextBytesMax = 1000
)

// Rejection explains to the operators of both nodes why a connection was closed.
type Rejection struct {
	Reason Reason
	Text   string
	// Remote means that the rejection came from the other node.
	Remote bool
}

func (r *Rejection) Error() string { return r.Text }

// AppendRejection appends a REFUSE. Text over the limit is truncated.
func AppendRejection(b []byte, r *Rejection) []byte {
	b, start := begin(b)
	b = append(b, byte(r.Reason))
	b = append(b, r.Text[:min(len(r.Text), RejectionTextBytesMax)]...)
	return finish(b, start, KindRejection, 0)
}

// decodeRejection reads the head of a REFUSE.
func decodeRejection(head []byte) *Rejection {
	return &Rejection{Reason: Reason(head[0]), Text: strings.ToValidUTF8(string(head[1:]), ""),
		Remote: true}
}
