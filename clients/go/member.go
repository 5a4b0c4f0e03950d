package pulsemq

import (
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// memberConfig holds the member settings common to consumer groups and queue groups.
type memberConfig struct {
	topics     []string
	pattern    string
	instance   string
	clientName string
	session    time.Duration
	rebalance  time.Duration
	autoCreate bool

	unheard bool // the last heartbeat got no response; heartbeat goroutine only
}

// faults returns the validation errors. Option names in them start with prefix.
func (c *memberConfig) faults(group, prefix string) (faults []error) {
	if group == "" || len(group) > 255 {
		faults = append(faults, fmt.Errorf("group name %q must be 1 to 255 bytes long", group))
	}
	if len(c.topics) == 0 && c.pattern == "" {
		faults = append(faults,
			fmt.Errorf("no topics to consume; set %sTopics or %sPattern", prefix, prefix))
	}
	if c.session < 500*time.Millisecond || c.session > 30*time.Minute {
		faults = append(faults, fmt.Errorf("%sSessionTimeout is %v; it must be between %v and %v", prefix,
			c.session, 500*time.Millisecond, 30*time.Minute))
	}
	return faults
}

func (c *memberConfig) joinRequest(group string, kind GroupKind,
	id string) *proto.JoinGroupRequest {
	return &proto.JoinGroupRequest{
		Group: group, Kind: kind, MemberID: id, InstanceID: c.instance, ClientName: c.clientName,
		SessionTimeoutMs:   uint32(c.session.Milliseconds()),
		RebalanceTimeoutMs: uint32(c.rebalance.Milliseconds()),
		Topics:             c.topics, Pattern: c.pattern,
	}
}

// heartbeatWait returns how long a heartbeat long-polls for a new assignment. The heartbeat after a
// failure does not wait: if connections keep dropping, no response would arrive in time, and the
// member would assume that it had been removed.
func (c *memberConfig) heartbeatWait() time.Duration {
	if c.unheard {
		return 0
	}
	return min(c.session/4, 5*time.Second)
}

// memberOver reports whether a member must rejoin because it was removed or its group was deleted.
func memberOver(err error) bool {
	return errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrUnknownGroup)
}

// memberMayGoOn reports whether a member's failed call is worth retrying.
func memberMayGoOn(err error) bool { return Retriable(err) || staleMetadata(err) }
