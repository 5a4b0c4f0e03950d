package deadletter

import (
	"strconv"

	"github.com/pulsemq/pulsemq/proto"
)

// The metadata rejects loops between topics, but it doesn't know which topics a group consumes. Two
// groups could therefore pass a failing job back and forth forever. To stop that, the dead letter of
// a dead letter counts its moves, starting with the first one that a group's own setting causes.

const (
	// HeaderHops is how often a message has been dead-lettered in a row.
	HeaderHops = "mq-hops"

	// HopsMax is the count at which a group's own setting no longer moves a message.
	HopsMax = 8
)

// hopsOf returns how often a record has been dead-lettered, or 0 if its moves are not counted.
func hopsOf(headers []proto.Header, origin Origin) (hops uint64) {
	isDeadLetter := false
	for _, h := range headers {
		switch string(h.Key) {
		case HeaderHops:
			if n, err := strconv.ParseUint(string(h.Value), 10, 16); err == nil {
				hops = max(hops, n)
			}
		case HeaderReason:
			isDeadLetter = true
		}
	}
	switch {
	case !isDeadLetter:
		return 0
	case origin.OwnTarget:
		return max(hops, 1)
	}
	return hops
}
