package api

import (
	"cmp"
	"context"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// GroupPath names the group of a route.
type GroupPath struct {
	Group string `path:"group"`
}

// ListedGroup summarizes a group.
type ListedGroup struct {
	Name    string `json:"name"`
	Kind    string `json:"kind" doc:"Either stream (a consumer group) or queue (a queue group)."`
	State   string `json:"state" doc:"empty (no consumers), settled (stable) or moving (rebalancing)."`
	Members int    `json:"members"`
}

// Group describes a group's consumers and offsets.
type Group struct {
	Name       string           `json:"name"`
	Kind       string           `json:"kind"`
	State      string           `json:"state"`
	Lag        *int64           `json:"lag,omitempty" doc:"The sum over all partitions. It is absent if a partition's lag is unknown."`
	Members    []Member         `json:"members"`
	Partitions []GroupPartition `json:"partitions"`
	Queue      *Queue           `json:"queue,omitempty"`
	Missing    string           `json:"missing,omitempty" doc:"Set if some partitions are unavailable. The field lag is then absent, and partitions and queue can omit those partitions."`
}

// Member is a consumer or worker in a Group.
type Member struct {
	ID           string  `json:"id"`
	Client       string  `json:"client"`
	Address      string  `json:"address"`
	Partitions   int     `json:"partitions"`
	HeardSeconds float64 `json:"heard_seconds" doc:"The time since the consumer's last heartbeat."`
}

// GroupPartition is a Group's position in one partition.
type GroupPartition struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Committed int64  `json:"committed" doc:"The committed offset, or -1 if there is none."`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"`
	Error     string `json:"error,omitempty"`
}

// Queue counts the jobs of a queue group by state.
type Queue struct {
	Available     uint64    `json:"available" doc:"Jobs that are ready for delivery."`
	Leased        uint64    `json:"leased" doc:"Jobs that are in flight: delivered to a worker and not yet acknowledged."`
	Delayed       uint64    `json:"delayed" doc:"Jobs that are waiting for a retry."`
	DeadLettering uint64    `json:"dying" doc:"Jobs that are being moved to the dead-letter topic."`
	Dead          uint64    `json:"dead" doc:"Jobs that failed permanently and remain in the group. Jobs in the dead-letter topic are not counted."`
	Blockers      []Blocker `json:"blockers" doc:"The oldest unfinished jobs."`

	Ready      int64  `json:"ready" doc:"All jobs that are waiting for a worker: those in available, in key_waiting and beyond queue.window.max. With priorities, it is an estimate."`
	KeyWaiting uint64 `json:"key_waiting" doc:"Jobs that are waiting for an earlier job with the same key, or for the key's rate limit."`
	Unfinished *int64 `json:"unfinished,omitempty" doc:"Jobs that are ready, in flight, waiting for a retry or being dead-lettered. Scale workers on this number. It is absent if a partition could not be counted."`
	Hold       string `json:"hold,omitempty" enum:"paused,breaker,concurrency,rate,coordinator" doc:"Why deliveries are stopped or throttled."`
	Suspects   uint64 `json:"suspects,omitempty" doc:"Unfinished jobs that may have crashed their workers. Each worker runs one of them at a time, alongside other jobs."`
}

// Blocker is an unfinished job.
type Blocker struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Offset    int64  `json:"offset"`
	Attempt   int    `json:"attempt"`
	State     string `json:"state"`
	Member    string `json:"member,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// Seek resets a group's offsets.
type Seek struct {
	Topic     string  `json:"topic"`
	Partition *uint32 `json:"partition,omitempty" doc:"Reset only this partition. The default is all partitions."`
	To        string  `json:"to,omitempty" doc:"The new position: start, end, an offset, or a time such as -1h."`
	Shift     int64   `json:"shift,omitempty" doc:"Move by this many offsets instead of to a given position. A negative number moves back."`
	Force     bool    `json:"force,omitempty" doc:"Remove the group's consumers first. Without force, the group must have none."`
	Execute   bool    `json:"execute,omitempty" doc:"Set to true to make the change. The default is a dry run."`
}

// Confirmation turns a dry run into the change.
type Confirmation struct {
	Execute bool `json:"execute,omitempty" doc:"Set to true to make the change. The default is a dry run."`
}

func (a *API) groupRoutes() {
	route(a, view, operation("GET /groups", "listGroups", "List the groups"), listGroups)
	route(a, view, operation("GET /groups/{group}", "getGroup", "Describe a group"), getGroup)
	route(a, all, operation("DELETE /groups/{group}", "deleteGroup",
		"Delete a group that has no consumers"), deleteGroup)
	route(a, all, operation("POST /groups/{group}/seek", "seekGroup",
		"Reset a group's offsets"), seekGroup)
	route(a, all, operation("POST /groups/{group}/discard", "discardDead",
		"Discard a queue group's permanently failed jobs"), discardDead)
	route(a, all, operation("POST /groups/{group}/requeue", "requeueDead",
		"Run a queue group's permanently failed jobs again"), requeueDead)
	route(a, view, operation("GET /groups/{group}/dead", "listDeadJobs",
		"List a queue group's oldest permanently failed jobs that are not in a dead-letter topic"), listDeadJobs)
}

func listGroups(ctx context.Context, c *caller, in *Paging) (List[ListedGroup], error) {
	var items []ListedGroup
	for g, err := range c.Admin().ListGroups(ctx) {
		if err != nil {
			return List[ListedGroup]{}, err
		}
		items = append(items, ListedGroup{g.Group, g.Kind.String(), g.State.String(), g.Members})
	}
	return pageOf(in, items, func(g ListedGroup) string { return g.Name }), nil
}

func getGroup(ctx context.Context, c *caller, in *GroupPath) (Group, error) {
	a := c.Admin().Partial()
	g, err := describeGroup(ctx, a, in.Group)
	g.noteMissing(a.Missing())
	return g, err
}

// noteMissing removes the totals if there is a reason why they are incomplete, because an autoscaler would take a
// partial count for a shorter backlog.
func (g *Group) noteMissing(reason error) {
	if g.Missing = cmp.Or(textOf(reason), g.Missing); g.Missing == "" {
		return
	}
	if g.Lag = nil; g.Queue != nil {
		g.Queue.Unfinished = nil
	}
}

// setOffsets fills in the partitions and their total lag.
func (g *Group) setOffsets(offsets []pulsemq.GroupOffset) {
	for _, o := range offsets {
		g.Partitions = append(g.Partitions, GroupPartition{o.Topic, o.Partition, o.Committed,
			o.HighWatermark, o.Lag(), textOf(o.Err)})
	}
	lag, unknown := operate.TotalLag(offsets)
	g.Lag = &lag
	g.noteMissing(unknown)
}

func describeGroup(ctx context.Context, a *pulsemq.Admin, name string) (Group, error) {
	d, err := a.DescribeGroup(ctx, name)
	if err != nil {
		return Group{}, err
	}
	g := Group{Name: name, Kind: d.Kind.String(), State: d.State.String(), Members: []Member{},
		Partitions: []GroupPartition{}}
	for _, m := range d.Members {
		g.Members = append(g.Members,
			Member{m.ID, m.ClientName, m.Host, len(m.Partitions), m.Heard.Seconds()})
	}
	offsets, err := a.GroupOffsets(ctx, name)
	if err == nil && d.Kind == pulsemq.GroupQueue {
		g.Queue, err = getQueue(ctx, a, name)
	}
	g.setOffsets(offsets)
	return g, err
}

func getQueue(ctx context.Context, a *pulsemq.Admin, group string) (*Queue, error) {
	q := &Queue{Blockers: []Blocker{}, Unfinished: new(int64)}
	partitions, err := a.DescribeQueue(ctx, group)
	for _, p := range partitions {
		var depth operate.Depth
		depth.Add(&p)
		if p.Err != nil {
			q.Unfinished = nil
		} else if q.Unfinished != nil {
			*q.Unfinished += depth.Unfinished()
		}
		q.Ready += depth.Ready
		q.Available += p.Available
		q.Leased += p.Leased
		q.Delayed += p.Delayed
		q.DeadLettering += p.Dying
		q.Dead += p.Dead
		q.KeyWaiting += p.KeyWaiting
		q.Suspects += p.Suspects
		if p.Hold != pulsemq.QueueHoldNone && (q.Hold == "" || p.Hold == pulsemq.QueueHoldBreaker) {
			q.Hold = p.Hold.String()
		}
		for _, b := range p.Blockers {
			q.Blockers = append(q.Blockers, Blocker{p.Topic, p.Partition, b.Offset, b.Attempt,
				b.State.String(), b.MemberID, b.Reason})
		}
	}
	return q, err
}

func deleteGroup(ctx context.Context, c *caller, in *struct {
	GroupPath
	Execute bool `query:"execute" doc:"Set to true to make the change. The default is a dry run."`
}) (Effect, error) {
	g, err := describeGroup(ctx, c.Admin(), in.Group)
	effect := Effect{Executed: in.Execute}
	if g.Lag != nil {
		effect.Records = *g.Lag
	}
	switch {
	case err != nil:
	case len(g.Members) > 0:
		err = pulsemq.ErrGroupNotEmpty.Errorf("group %q has active consumers: stop them first",
			in.Group)
	case g.Missing != "":
		err = pulsemq.ErrPartitionUnavailable.Errorf("cannot count the group's unread messages: %s", g.Missing)
	case in.Execute:
		err = c.Admin().DeleteGroup(ctx, in.Group)
	case g.Queue != nil:
		effect.ResetEffect, err = operate.DeleteEffect(ctx, c.Admin(), in.Group, "")
	}
	return effect, err
}

func seekGroup(ctx context.Context, c *caller, in *struct {
	GroupPath
	Body Seek
}) (Effect, error) {
	b := &in.Body
	seek := operate.Seek{Group: in.Group, Topic: b.Topic, Partition: chosen(b.Partition),
		Shift: b.Shift, Force: b.Force, Execute: b.Execute}
	if (b.To == "") == (b.Shift == 0) {
		return Effect{}, operate.Inputf(`set exactly one of "to" and "shift"`)
	}
	if b.To != "" {
		to, err := operate.ParsePosition("to", b.To, time.Now())
		if err != nil {
			return Effect{}, err
		}
		seek.To = &to
	}
	g, err := c.Admin().DescribeGroup(ctx, in.Group)
	if err != nil {
		return Effect{}, err
	}
	seek.Queue = g.Kind == pulsemq.GroupQueue
	moves, err := seek.Run(ctx, c.Admin())
	var effects map[uint32]operate.ResetEffect
	if err == nil && !b.Execute && seek.Queue {
		effects, err = operate.SeekEffects(ctx, c.Admin(), in.Group, b.Topic, moves)
	}
	return Effect{Records: operate.Distance(moves), Moves: moves, Executed: b.Execute,
		ResetEffect: operate.TotalEffect(effects)}, err
}
