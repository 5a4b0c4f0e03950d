package pulsemq

import (
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// memberConfig is what a member of a group of either kind says of itself.
type memberConfig struct {
	topics     []string
	pattern    string
	instance   string
	clientName string
	session    time.Duration
	rebalance  time.Duration

	unheard bool // the last heartbeat had no answer; of the goroutine that sends them
}

// faults are what is wrong with it; options have the prefix.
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

// heartbeatWait is how long a heartbeat waits for another assignment. One behind a failure does not
// wait: where connections end all the time no answer would come in time, and the member would take
// itself for removed.
func (c *memberConfig) heartbeatWait() time.Duration {
	if c.unheard {
		return 0
	}
	return min(c.session/4, 5*time.Second)
}

// memberOver says whether a member has to join anew: it was removed, with the group or from it.
func memberOver(err error) bool {
	return errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrUnknownGroup)
}

// memberMayGoOn says whether a failed call of a member may succeed later.
func memberMayGoOn(err error) bool { return Retriable(err) || staleMetadata(err) }
