package core

import (
	"encoding/binary"
	"fmt"
	"slices"
)

const (
	// HistoryTokensMax bounds a History. It only grows while startups fail to register.
	HistoryTokensMax = 32

	// StartTokenBytes is the size of an encoded StartToken.
	StartTokenBytes = 24
)

// StartToken identifies one startup of a data directory and a point in time after it. The zero
// value is no token.
type StartToken struct {
	Start uint64 // the directory's startup count
	Value uint64 // drawn at random at that startup, never 0
	// Renewals counts how often the running process has renewed the token. A snapshot of a running
	// node has the right Value, but falls behind in Renewals.
	Renewals uint64
}

// History lists the recent startups of a data directory. A node stores each token before it
// registers the token with the cluster, so the registered token is always in the directory's
// history. A directory that lacks it is an old copy or a clone.
//
// Invariant: Tokens are in ascending order of Start, and the last one is the running process's.
type History struct {
	// Since is the newest startup that the node knows to be registered. Older tokens are dropped.
	Since  uint64
	Tokens []StartToken
}

// Newest returns the token of the running process, or the zero token for a nil or empty history.
func (h *History) Newest() StartToken {
	if h == nil || len(h.Tokens) == 0 {
		return StartToken{}
	}
	return h.Tokens[len(h.Tokens)-1]
}

// Includes reports whether the history has the registered token. A token from
// before Since comes from outdated metadata and proves nothing, so it counts as included.
func (h *History) Includes(registered StartToken) bool {
	if registered.Value == 0 {
		return true
	}
	return h != nil && (registered.Start < h.Since ||
		slices.ContainsFunc(h.Tokens, func(t StartToken) bool {
			return t.Value == registered.Value && t.Renewals >= registered.Renewals
		}))
}

// With returns the history after a startup or a renewal. It drops the tokens that are older than
// the registered one, which h must include. It does not modify h.
func (h *History) With(token, registered StartToken) *History {
	next := &History{Since: registered.Start}
	if h != nil {
		next.Since = max(next.Since, h.Since)
		next.Tokens = slices.DeleteFunc(slices.Clone(h.Tokens), func(t StartToken) bool {
			return t.Start < next.Since || t.Value == token.Value
		})
	}
	if len(next.Tokens) == HistoryTokensMax {
		// If a startup was registered without learning of it, it was most likely among the first
		// or the last attempts.
		next.Tokens = slices.Delete(next.Tokens, HistoryTokensMax/2, HistoryTokensMax/2+1)
	}
	next.Tokens = append(next.Tokens, token)
	return next
}

// Append appends the token: start u64 | value u64 | renewals u64, big-endian.
func (t StartToken) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, t.Start), t.Value)
	return binary.BigEndian.AppendUint64(b, t.Renewals)
}

// ParseStartToken reads a token from b, which has at least StartTokenBytes.
func ParseStartToken(b []byte) StartToken {
	return StartToken{Start: binary.BigEndian.Uint64(b), Value: binary.BigEndian.Uint64(b[8:]),
		Renewals: binary.BigEndian.Uint64(b[16:])}
}

// Append appends the history: since u64 | count u8 | tokens.
func (h *History) Append(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint64(b, h.Since), byte(len(h.Tokens)))
	for _, t := range h.Tokens {
		b = t.Append(b)
	}
	return b
}

// ParseHistory reads what Append wrote and returns the bytes after it. The history is nil if b is
// malformed.
func ParseHistory(b []byte) (h *History, rest []byte) {
	if len(b) < 9 {
		return nil, nil
	}
	count, rest := int(b[8]), b[9:]
	if count == 0 || count > HistoryTokensMax || len(rest) < count*StartTokenBytes {
		return nil, nil
	}
	h = &History{Since: binary.BigEndian.Uint64(b)}
	for range count {
		h.Tokens, rest = append(h.Tokens, ParseStartToken(rest)), rest[StartTokenBytes:]
	}
	return h, rest
}

// OldCopyText explains why a node whose history lacks the registered token cannot run.
func OldCopyText(node NodeID) string {
	return fmt.Sprintf("the data directory of node %d is an old copy or a clone, and may be missing acknowledged messages. Start the node with its most recent data directory. If that directory is lost, run pulsectl cluster replace %d --execute and start the node with an empty directory",
		node, node)
}
