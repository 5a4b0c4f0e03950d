package pulsemq

import (
	"context"
	"errors"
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

	// The member ID of the pending join, or empty if there is none. Join goroutine only.
	joinID  string
	unheard bool // the last heartbeat got no response; heartbeat goroutine only
	// Ends the latest membership. It is nil once the coordinator has confirmed that end. Join goroutine only.
	former *proto.LeaveGroupRequest
}

// faults returns the result of each check. Option names in the errors start with prefix.
func (c *memberConfig) faults(group, prefix string) []error {
	return []error{
		invalidIf(group == "" || len(group) > 255, "group name %q must be 1 to 255 bytes long", group),
		invalidIf(len(c.topics) == 0 && c.pattern == "", "no topics to consume; set %sTopics or %sPattern", prefix, prefix),
		checkRange(prefix+"SessionTimeout", c.session, 500*time.Millisecond, 30*time.Minute),
	}
}

// join asks the coordinator to add a member, and returns its ID. An attempt without a response may still
// have succeeded, so the retry uses the same ID. Close cancels background, but lets the attempt finish
// under ctx, because leaving requires the member's epoch. Otherwise a phantom member would hold
// partitions until its session timed out.
func (c *memberConfig) join(ctx, background context.Context, client *Client, group string,
	kind GroupKind) (id string, _ *proto.JoinGroupResponse, _ error) {
	ctx, cancel := context.WithTimeout(ctx, c.session)
	defer cancel()
	if c.joinID == "" {
		c.joinID = newMemberID()
	}
	id = c.joinID
	response, err := askCoordinator[proto.JoinGroupResponse](ctx, client, group, &proto.JoinGroupRequest{
		Group: group, Kind: kind, MemberID: id, InstanceID: c.instance, ClientName: c.clientName,
		SessionTimeoutMs:   uint32(c.session.Milliseconds()),
		RebalanceTimeoutMs: uint32(c.rebalance.Milliseconds()),
		Topics:             c.topics, Pattern: c.pattern,
	})
	if err == nil {
		c.leaveFormer(background, client)
		c.former = &proto.LeaveGroupRequest{Group: group, MemberID: id, InstanceID: c.instance, MemberEpoch: response.MemberEpoch}
	}
	if err == nil || memberOver(err) {
		c.joinID = ""
	} else if errors.Is(err, context.DeadlineExceeded) && background.Err() == nil {
		err = errors.Join(ErrRequestTimeout, err)
	}
	return id, response, err
}

// leaveFormer ends the previous membership in the background. A coordinator that was down has kept it, and would
// reserve its partitions for another session timeout.
func (c *memberConfig) leaveFormer(ctx context.Context, client *Client) {
	if request := c.former; request != nil {
		ctx, cancel := context.WithTimeout(ctx, c.session)
		go func() {
			defer cancel()
			_, _ = askCoordinator[proto.LeaveGroupResponse](ctx, client, request.Group, request)
		}()
	}
}

// heartbeat sends a request that long-polls for a new assignment. The heartbeat after a
// failure does not wait: if connections keep dropping, no response would arrive in time, and the
// member would assume that it had been removed.
func (c *memberConfig) heartbeat(ctx context.Context, client *Client, r *proto.HeartbeatRequest) (*proto.HeartbeatResponse, error) {
	wait := min(c.session/4, 5*time.Second)
	if c.unheard {
		wait = 0
	}
	r.InstanceID, r.WaitMs = c.instance, uint32(wait.Milliseconds())
	ctx, cancel := context.WithTimeout(ctx, wait+c.session/2)
	defer cancel()
	response, err := askCoordinator[proto.HeartbeatResponse](ctx, client, r.Group, r)
	if c.unheard = err != nil; memberOver(err) {
		c.former = nil
	}
	return response, err
}

// leave tells the coordinator that a member is closing. It succeeds if the member has already been removed.
func (c *memberConfig) leave(ctx context.Context, client *Client, group, id string, epoch int64) error {
	_, err := askCoordinator[proto.LeaveGroupResponse](ctx, client, group, &proto.LeaveGroupRequest{
		Group: group, MemberID: id, InstanceID: c.instance, MemberEpoch: epoch, Returning: c.instance != ""})
	if memberOver(err) {
		return nil
	}
	return err
}

// quit removes a member that can't work, even a static one, so that others take over its partitions. If that
// fails, its session times out instead.
func (c *memberConfig) quit(ctx context.Context, client *Client, group, id string, epoch int64) {
	ctx, cancel := context.WithTimeout(ctx, c.session)
	defer cancel()
	_, err := askCoordinator[proto.LeaveGroupResponse](ctx, client, group, &proto.LeaveGroupRequest{
		Group: group, MemberID: id, InstanceID: c.instance, MemberEpoch: epoch})
	if err == nil {
		c.former = nil
	}
}

// memberOver reports whether a member must rejoin because it was removed or its group was deleted.
func memberOver(err error) bool {
	return errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrUnknownGroup)
}

// memberMayGoOn reports whether a member's failed call is worth retrying.
func memberMayGoOn(err error) bool { return Retriable(err) || staleMetadata(err) }
