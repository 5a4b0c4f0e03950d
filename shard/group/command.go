package group

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Limits on a member's timeouts.
const (
	sessionTimeoutMin   = 500 * time.Millisecond
	sessionTimeoutMax   = 30 * time.Minute
	rebalanceTimeoutMin = 500 * time.Millisecond
	rebalanceTimeoutMax = time.Hour
)

// groupsPageMax bounds a page of LIST_GROUPS.
const groupsPageMax = 1_000

// Receive handles one command for a group that this shard coordinates. If the command would create
// a group for a principal with a quota, the quota must be checked first. Receive then does nothing
// and returns the group's name.
func (c *Coordinator) Receive(r *mail.Request) (unchecked string) {
	var err *proto.Error
	command := r.Body.(*mail.GroupCommand)
	if c.overloaded() {
		c.groups.Reject(r, errOverloadedGroups)
		return ""
	}
	c.hasQuota, c.unchecked = command.Quota != nil, ""
	switch body := command.Message.(type) {
	case nil:
		err = c.receiveKafka(r, command)
	case *proto.JoinGroupRequest:
		err = c.join(r, body, command)
	case *proto.HeartbeatRequest:
		err = c.heartbeat(r, body, command)
	case *proto.LeaveGroupRequest:
		err = c.leave(r, body)
	case *proto.FenceGroupRequest:
		err = c.fence(r, body)
	case *proto.ListGroupsRequest:
		c.listGroups(r, body, command.Visible)
	case *proto.DescribeGroupRequest:
		err = c.describe(r, body, command.View)
	case *proto.DeleteGroupRequest:
		err = c.delete(r, body, command.Readable)
	case *proto.DeleteOffsetsRequest:
		err = c.deleteOffsets(r, body, command.View)
	default:
		err = proto.CodeUnknownCommand.Errorf("a coordinator has no command of type %T",
			command.Message)
	}
	if c.hasQuota = false; err != nil && err != errQuotaUnchecked {
		c.groups.Reject(r, err)
	}
	return c.unchecked
}

// errQuotaUnchecked stops a command that would create a group. It never reaches a client.
var errQuotaUnchecked = &proto.Error{Code: proto.CodeOverloaded}

// getOrCreate finds or creates a group. It cancels a deletion that has not deleted anything yet.
func (c *Coordinator) getOrCreate(name string, kind Kind) (*groupState, *proto.Error) {
	e := c.ByName[name]
	switch {
	case e != nil && e.deletion != nil && e.deletion.deleting:
		return nil, errGroupBeingDeleted
	case e != nil:
		if e.deletion != nil {
			e.deletion.cancel(errDeletionCanceled)
		}
		e.decideKind(kind)
		return e, nil
	case c.hasQuota:
		c.unchecked = name
		return nil, errQuotaUnchecked
	case len(c.ByName) >= core.GroupsPerCoordinatorMax:
		err := proto.CodeGroupFull.Errorf("group coordinator %d has reached its limit of %d groups: delete unused groups",
			c.partition.Number, len(c.ByName))
		err.Limit = core.GroupsPerCoordinatorMax
		return nil, err
	case c.size+newGroupSize+len(name) > core.GroupsBytesMax:
		err := proto.CodeGroupFull.Errorf("group coordinator %d has %d groups using %d bytes, and the limit is %d bytes: delete unused groups",
			c.partition.Number, len(c.ByName), c.size, core.GroupsBytesMax)
		err.Limit = core.GroupsBytesMax
		return nil, err
	}
	if err := c.reserveGroup(name); err != nil {
		return nil, err
	}
	g := New(name, kind, c.epochFloor, c.stampMillis())
	if c.shard().TracksGroupTopics() && !c.mayLackGroups() { // a lost group may have had this name
		g.usedTopics = mail.NoTopics()
	}
	if c.survey != nil {
		g.surveyedTopics = mail.NoTopics()
	}
	e = c.add(g)
	e.hasNoOffsets = c.shard().IndexesOffsets() && e.possibleTopics() == mail.NoTopics()
	return e, nil
}

// newGroupSize is an upper bound on the size of an empty group, excluding its name.
const newGroupSize = 128

func validateTimeout(name string, millis uint32, lowest, limit time.Duration) *proto.Error {
	d := time.Duration(millis) * time.Millisecond
	if d >= lowest && d <= limit {
		return nil
	}
	err := proto.CodeInvalidTimeout.Errorf("%s is %s, but it must be %s to %s", name,
		core.FormatDuration(d), core.FormatDuration(lowest), core.FormatDuration(limit))
	err.Limit = uint64(min(max(d, lowest), limit).Milliseconds())
	return err
}

// validateJoin validates a join request.
func validateJoin(b *proto.JoinGroupRequest) *proto.Error {
	invalid := proto.CodeInvalidRequest.Errorf
	for _, f := range []struct {
		name, text string
		most       int
	}{{"member_id", b.MemberID, core.MemberIDBytesMax},
		{"instance_id", b.InstanceID, core.GroupNameBytesMax},
		{"client_name", b.ClientName, core.GroupNameBytesMax},
		{"pattern", b.Pattern, core.GroupPatternBytesMax}} {
		if len(f.text) > f.most {
			return invalid("%s is %d bytes; the limit is %d", f.name, len(f.text), f.most)
		}
	}
	switch {
	case b.MemberID == "":
		return invalid("member_id is empty: it must be 1 to %d bytes and unique within the group",
			core.MemberIDBytesMax)
	case !b.Kind.Valid():
		return invalid("invalid group kind %d: must be 0 (stream) or 1 (queue)", uint8(b.Kind))
	case len(b.Topics) == 0 && b.Pattern == "":
		return invalid("no topics given: specify topics or a pattern")
	case len(b.Topics) > core.GroupTopicsMax:
		return invalid("%d topics given, but the limit is %d: use a pattern", len(b.Topics),
			core.GroupTopicsMax)
	}
	for _, name := range b.Topics {
		if problem := core.TopicNameProblem(name); problem != "" {
			return proto.CodeInvalidName.Errorf("%s", problem)
		}
	}
	if err := core.CheckPattern(b.Pattern); errors.Is(err, core.ErrPatternTooLarge) {
		return invalid("pattern %s: %v", core.Quote(b.Pattern), err)
	} else if err != nil {
		return invalid("pattern %s is not a valid regular expression: %v", core.Quote(b.Pattern),
			err)
	}
	if err := validateTimeout("session_timeout_ms", b.SessionTimeoutMs, sessionTimeoutMin,
		sessionTimeoutMax); err != nil {
		return err
	}
	return validateTimeout("rebalance_timeout_ms", b.RebalanceTimeoutMs, rebalanceTimeoutMin,
		rebalanceTimeoutMax)
}

func (c *Coordinator) join(r *mail.Request, b *proto.JoinGroupRequest,
	command *mail.GroupCommand) *proto.Error {
	if err := validateJoin(b); err != nil {
		return err
	}
	if Kind(b.Kind) == Queue && b.Pattern == "" {
		if err := c.checkListed(b.Group, b.Topics, command.View); err != nil {
			return err
		}
	}
	if Kind(b.Kind) == Stream {
		if err := c.checkHeld(b.Group, b.Topics, b.Pattern, command); err != nil {
			return err
		}
	}
	e, err := c.groupToJoin(b.Group, Kind(b.Kind), b.MemberID, b.InstanceID)
	if err != nil {
		return err
	}
	if e.Kind != Kind(b.Kind) && (len(e.Members) > 0 || e.record != nil) {
		return proto.CodeGroupKindMismatch.Errorf("group %s is a %s group: join it as one, or use another group name",
			core.Quote(b.Group), proto.GroupKind(e.Kind))
	}
	if err := e.endClassicProtocol(); err != nil {
		return err
	}
	c.configure(e)
	member, rejected := e.Join(&JoinParams{
		ID: b.MemberID, Instance: b.InstanceID, Client: b.ClientName, Host: command.Host,
		SessionTimeout:   int64(b.SessionTimeoutMs) * int64(time.Millisecond),
		RebalanceTimeout: int64(b.RebalanceTimeoutMs) * int64(time.Millisecond),
		Names:            b.Topics, Pattern: b.Pattern, Readable: command.Readable,
	}, command.View, c.shard().Now)
	if rejected != nil {
		full := proto.CodeGroupFull.Errorf("group %s: %v", core.Quote(b.Group), rejected)
		full.Limit = core.GroupMembersMax
		if room, ok := errors.AsType[*TooLargeError](rejected); ok {
			full.Limit = uint64(max(0, room.Max))
		}
		if c.reportLimit(e); e.record == nil && !e.dirty { // the group was created for this member
			c.remove(e)
		}
		return full
	}
	e.noteNativeMember(member)
	c.Changed(e)
	c.reply(r, e, &proto.JoinGroupResponse{MemberEpoch: member.Epoch, GroupEpoch: e.Epoch,
		Assignment: e.nativeAssignment(member)}, nil)
	return nil
}

// member returns the member that a command refers to, or an error.
func (c *Coordinator) member(name, id, instance string, epoch int64) (*groupState, *Member,
	*proto.Error) {
	e, err := c.existing(name)
	if err != nil {
		return nil, nil, err
	}
	m := e.Member(id)
	switch {
	case m == nil && e.StaticMember(instance) != nil:
		return nil, nil, proto.CodeStaleEpoch.Errorf("another process has joined group %s with the same instance ID, %s",
			core.Quote(name), core.Quote(instance))
	case m == nil || e.classic != nil:
		return nil, nil, proto.CodeUnknownMember.Errorf("group %s has no member %s because it left or was removed: rejoin with a new member ID",
			core.Quote(name), core.Quote(id))
	case epoch != m.Epoch:
		return nil, nil, proto.CodeStaleEpoch.Errorf("member %s of group %s has epoch %d, not %d",
			core.Quote(id), core.Quote(name), m.Epoch, epoch)
	}
	return e, m, nil
}

func (c *Coordinator) heartbeat(r *mail.Request, b *proto.HeartbeatRequest,
	command *mail.GroupCommand) *proto.Error {
	e, member, err := c.member(b.Group, b.MemberID, b.InstanceID, b.MemberEpoch)
	if err != nil {
		return err
	}
	if b.Applied > member.Version && c.shard().Options.Cluster != nil {
		return errDeposedCoordinator
	}
	if b.Applied > member.Version {
		return proto.CodeInvalidRequest.Errorf("the member reports that it applied assignment %d, but its latest assignment is %d",
			b.Applied, member.Version)
	}
	m := c.shard()
	if old := e.heartbeats[member]; old != nil { // superseded by this heartbeat
		old.end(nil)
	}
	e.Heartbeat(member, b.Applied, m.Now)
	e.noteNativeMember(member) // it may have joined an earlier coordinator
	if e.setAccess(member, command.Readable) {
		c.configure(e)
		e.reassign(m.Now)
	}
	if c.canScanTopics() {
		c.configure(e)
		c.scanBudget -= e.Refresh(command.View, m.Now)
	}
	c.Changed(e)
	wait := min(int64(b.WaitMs)*int64(time.Millisecond), member.SessionTimeout/3)
	if member.Version != b.Applied || wait <= 0 {
		c.replyHeartbeat(r, e, member, b.Applied, nil)
		return nil
	}
	beat := &heartbeat{group: e, member: member, epoch: member.Epoch, request: *r,
		applied: b.Applied}
	if e.heartbeats == nil {
		e.heartbeats = make(map[*Member]*heartbeat)
	}
	e.heartbeats[member] = beat
	m.Wheel.Arm(&beat.timer, beat, m.Now+wait)
	return nil
}

func (c *Coordinator) leave(r *mail.Request, b *proto.LeaveGroupRequest) *proto.Error {
	e, member, err := c.member(b.Group, b.MemberID, b.InstanceID, b.MemberEpoch)
	if err != nil {
		return err
	}
	e.Leave(member, b.Returning, c.stampMillis(), c.shard().Now)
	c.Changed(e)
	c.reply(r, e, &proto.LeaveGroupResponse{GroupEpoch: e.Epoch}, nil)
	return nil
}

func (c *Coordinator) fence(r *mail.Request, b *proto.FenceGroupRequest) *proto.Error {
	e, err := c.getOrCreate(b.Group, Stream)
	if err != nil {
		return err
	}
	if len(e.Members) > 0 && !b.Force {
		return notEmpty(e)
	}
	pause := len(e.Members) > 0 || e.joinPause.active(c.shard().Now)
	epoch := e.fenceForClient()
	if pause {
		e.joinPause.start(epoch, c.shard().Now)
	}
	c.Changed(e)
	c.reply(r, e, &proto.FenceGroupResponse{Epoch: epoch}, nil)
	return nil
}

func (e *groupState) state() proto.GroupState {
	switch {
	case len(e.Members) == 0:
		return proto.GroupStateEmpty
	case e.rebalancingSince != 0:
		return proto.GroupStateMoving
	}
	return proto.GroupStateSettled
}

// listGroups responds with a page of groups, sorted by name, starting after the cursor. The
// returned cursor is the last name, or empty if this coordinator has no more.
func (c *Coordinator) listGroups(r *mail.Request, b *proto.ListGroupsRequest,
	visible func(string) bool) {
	limit := cmp.Or(int(min(b.PageGroupsMax, groupsPageMax)), groupsPageMax)
	response := &proto.ListGroupsResponse{}
	from, found := slices.BinarySearch(c.sorted, string(b.Cursor))
	if found {
		from++
	}
	for _, name := range c.sorted[from:] {
		if visible != nil && !visible(name) {
			continue
		}
		if len(response.Groups) == limit {
			response.Cursor = []byte(response.Groups[limit-1].Group)
			break
		}
		e := c.ByName[name]
		response.Groups = append(response.Groups, proto.ListedGroup{
			Group: name, Kind: proto.GroupKind(e.Kind), State: e.state(), Epoch: e.Epoch,
			Members: uint32(len(e.Members)),
		})
	}
	c.reply(r, nil, response, nil)
}

func (c *Coordinator) describe(r *mail.Request, b *proto.DescribeGroupRequest,
	view core.View) *proto.Error {
	e := c.ByName[b.Group]
	if e == nil {
		return unknownGroup(b.Group)
	}
	response := &proto.DescribeGroupResponse{Kind: proto.GroupKind(e.Kind), State: e.state(),
		Epoch: e.Epoch, EmptySinceMs: -1, UnusedTopics: e.neverUsedOf(b.CheckTopics, view)}
	if len(e.Members) == 0 {
		response.EmptySinceMs = e.EmptySince
	}
	assignments, leaving := e.describedAssignments(view), e.partitionsByMember(false, revokedFrom)
	for i, m := range e.Members {
		response.Members = append(response.Members, proto.GroupMember{
			MemberID: m.ID, InstanceID: m.Instance, ClientName: m.Client, Host: m.Host,
			MemberEpoch:        m.Epoch,
			SessionTimeoutMs:   uint32(m.SessionTimeout / int64(time.Millisecond)),
			RebalanceTimeoutMs: uint32(m.RebalanceTimeout / int64(time.Millisecond)),
			HeardMs:            (c.shard().Now - m.LastHeartbeat) / int64(time.Millisecond),
			Assignment:         assignments[i],
			Leaving:            leaving[i],
		})
	}
	c.reply(r, e, response, nil)
	return nil
}
