package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newQueue(s *session) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "Create and manage work queues",
		Long: `A queue group turns a topic into a work queue. Each message goes to one worker, which acks
or nacks it. To join one, run pulsectl consume TOPIC -g GROUP --queue.

By default, a queue's topic and group have the same name. If they don't, describe and retries
accept either name. Commands that change a queue need the group's name.

The commands group lag, group seek and group delete also work on queue groups.`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newQueueCreate(s), newQueueList(s), newQueueDescribe(s), newQueueJob(s), newQueueRetries(s),
		newQueueFailed(s), newQueueRetry(s), newQueueCancel(s), newQueuePurge(s), newQueueRequeue(s), newQueueDiscard(s),
		newQueueAlter(s), newQueueConfig(s), newQueuePause(s), newQueueResume(s))
	return cmd
}

// queuePartition is a partition in JSON output of queue describe.
type queuePartition struct {
	Group         string         `json:"group"`
	Topic         string         `json:"topic"`
	Partition     uint32         `json:"partition"`
	Low           int64          `json:"low"`
	High          int64          `json:"high"`
	HighWatermark int64          `json:"end"`
	Available     uint64         `json:"available"`
	Leased        uint64         `json:"leased"`
	Delayed       uint64         `json:"delayed"`
	DeadLettering uint64         `json:"dying"`
	Dead          uint64         `json:"dead"`
	Window        uint64         `json:"window"`
	WindowMax     uint64         `json:"window_max"`
	Blockers      []queueBlocker `json:"blockers"`
	DeadRanges    []deadRange    `json:"dead_places,omitempty"`
	KeyWaiting    uint64         `json:"key_waiting,omitempty"`
	Hold          string         `json:"hold,omitempty"`
	Suspects      uint64         `json:"suspects,omitempty"`
}

// deadRange is an offset range [base, next) with dead records that the group has moved past.
type deadRange struct {
	Base    int64  `json:"base"`
	Next    int64  `json:"next"`
	Attempt int    `json:"attempt"`
	Reason  string `json:"reason"`
}

// queueBlocker is one of the oldest unsettled records. UntilMs is when its lease or delay expires,
// or -1 if it has neither.
type queueBlocker struct {
	Offset  int64  `json:"offset"`
	Attempt int    `json:"attempt"`
	State   string `json:"state"`
	Member  string `json:"member,omitempty"`
	UntilMs int64  `json:"until_ms"`
	Reason  string `json:"reason,omitempty"`
}

// queueOf collects the state of a queue group.
func queueOf(ctx context.Context, a *pulsemq.Admin, group string) ([]queuePartition, error) {
	found, err := a.DescribeQueue(ctx, group)
	if err != nil {
		return nil, err
	}
	var list []queuePartition
	for _, p := range found {
		one := queuePartition{group, p.Topic, p.Partition, p.LowOffset, p.HighOffset,
			p.HighWatermark, p.Available, p.Leased, p.Delayed, p.Dying, p.Dead,
			p.Window, p.WindowMax, []queueBlocker{}, nil, p.KeyWaiting, "", p.Suspects}
		if p.Hold != pulsemq.QueueHoldNone {
			one.Hold = p.Hold.String()
		}
		for _, b := range p.Blockers {
			until := int64(-1)
			if !b.Until.IsZero() {
				until = b.Until.UnixMilli()
			}
			one.Blockers = append(one.Blockers,
				queueBlocker{b.Offset, b.Attempt, b.State.String(), b.MemberID, until, b.Reason})
		}
		for _, d := range p.DeadPlaces {
			one.DeadRanges = append(one.DeadRanges, deadRange(d))
		}
		list = append(list, one)
	}
	return list, nil
}

// wantQueueGroup rejects an unknown group or a consumer group, which would show no waiting jobs and
// so look healthy.
func wantQueueGroup(ctx context.Context, a *pulsemq.Admin, group string) error {
	d, err := a.DescribeGroup(ctx, group)
	if errors.Is(err, pulsemq.ErrUnknownGroup) {
		return fmt.Errorf("%w%s", err, topicInsteadOfGroup(ctx, a, group))
	}
	if err != nil {
		return err
	}
	if d.Kind != pulsemq.GroupQueue {
		return pulsemq.ErrGroupKindMismatch.Errorf("group %q is a consumer group, not a queue group; use pulsectl group describe or pulsectl group lag",
			group)
	}
	return nil
}

// queueGroupNamed is like wantQueueGroup, but also accepts the name of a topic that has exactly one queue
// group. It returns the group's name.
func queueGroupNamed(ctx context.Context, a *pulsemq.Admin, name string) (string, error) {
	if _, err := a.DescribeGroup(ctx, name); errors.Is(err, pulsemq.ErrUnknownGroup) {
		if groups, err := operate.QueueGroupsOf(ctx, a, name); err == nil && len(groups) == 1 {
			return groups[0], nil
		}
	}
	return name, wantQueueGroup(ctx, a, name)
}

// topicInsteadOfGroup returns a hint if an unknown group's name is that of a topic.
func topicInsteadOfGroup(ctx context.Context, a *pulsemq.Admin, name string) string {
	if _, err := a.DescribeTopic(ctx, name); err != nil {
		return ""
	}
	hint := fmt.Sprintf("; %s is a topic, but this command takes a queue group", name)
	switch groups, err := operate.QueueGroupsOf(ctx, a, name); {
	case err != nil:
		return hint + " (see pulsectl queue list)"
	case len(groups) == 0:
		return hint + ", and no queue group consumes this topic yet (see pulsectl queue create)"
	default:
		return hint + ": " + printable(strings.Join(groups, ", "))
	}
}

func newQueueDescribe(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "describe GROUP",
		Short: "Show a queue group's ready, in-flight and failed messages",
		Long: `Shows the state of a queue group's messages in each partition:
  READY            waiting for a worker
  IN FLIGHT        leased to a worker
  DELAYED          waiting for a retry, or snoozed (RETRYING in "queue list" and "top")
  DEAD-LETTERING   being moved to the dead-letter topic
  DEAD             failed permanently and not moved to a dead-letter topic
  WINDOW           jobs in flight or about to be, and their limit (queue.window.max)

It also lists the oldest unacked messages. Unless they are dead, they hold back the
group's committed offset. With -o json, the output includes the offsets of all dead
messages.

You can also name a topic that has only one queue group.`,
		Example:           "  pulsectl queue describe mailer\n  pulsectl queue describe mailer -o json",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.look(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				group, err := queueGroupNamed(ctx, a, args[0])
				if err != nil {
					return err
				}
				list, err := queueOf(ctx, a, group)
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					return printJSON(s, list...)
				}
				var drained []string // topics with a partition that has no ready jobs
				for _, p := range list {
					if p.Available == 0 {
						drained = append(drained, p.Topic)
					}
				}
				defer s.noteBlockedTopics(ctx, a, drained)
				return s.queueTables(list)
			})
		},
	}
}

// queueTables prints the partitions and the records that block them.
func (s *session) queueTables(list []queuePartition) error {
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	var rows, blockers [][]string
	for _, p := range list {
		rows = append(rows, []string{p.Topic, number(uint64(p.Partition)),
			strconv.FormatInt(p.Low, 10), strconv.FormatInt(p.High, 10),
			strconv.FormatInt(p.HighWatermark, 10),
			number(p.Available), number(p.Leased), number(p.Delayed), number(p.DeadLettering),
			number(p.Dead), number(p.Window) + "/" + number(p.WindowMax)})
		for _, b := range p.Blockers {
			until := "-"
			if b.UntilMs >= 0 {
				until = time.UnixMilli(b.UntilMs).UTC().Format(time.RFC3339)
			}
			blockers = append(blockers, []string{p.Topic, number(uint64(p.Partition)),
				strconv.FormatInt(b.Offset, 10), b.State, strconv.Itoa(b.Attempt), until,
				cmp.Or(b.Member, "-"), cmp.Or(b.Reason, "-")})
		}
	}
	if err := s.table([]string{"TOPIC", "PARTITION", "LOW", "HIGH", "END", "READY", "IN FLIGHT",
		"DELAYED", "DEAD-LETTERING", "DEAD", "WINDOW"}, rows); err != nil {
		return err
	}
	s.queueHolds(list)
	if len(blockers) == 0 {
		return nil
	}
	fmt.Fprintln(s.out, "\nOldest unacked messages:")
	return s.table([]string{"TOPIC", "PARTITION", "OFFSET", "STATE", "ATTEMPT", "UNTIL", "WORKER",
		"REASON"}, blockers)
}

var holdSentences = map[string]string{
	"paused":      "The group is paused. Run pulsectl queue resume to continue.",
	"breaker":     "The circuit breaker is open because too many deliveries failed. It closes when a trial delivery succeeds.",
	"concurrency": "The group has reached its limit of in-flight messages (max.in.flight).",
	"rate":        "The group has reached its rate limit (max.rate).",
	"coordinator": "The group is waiting for its coordinator, which enforces its limits.",
}

// queueHolds explains why available records are not being delivered.
func (s *session) queueHolds(list []queuePartition) {
	said, waiting, suspects := map[string]bool{"": true}, uint64(0), uint64(0)
	for _, p := range list {
		suspects += p.Suspects
		if waiting += p.KeyWaiting; !said[p.Hold] {
			said[p.Hold] = true
			fmt.Fprintf(s.out, "\n%s\n", cmp.Or(holdSentences[p.Hold], p.Hold))
		}
	}
	if suspects > 0 {
		fmt.Fprintf(s.out, "\nJobs that may have crashed their workers: %d. Each worker runs one of them at a time, alongside other jobs.\n", suspects)
	}
	if waiting > 0 {
		fmt.Fprintf(s.out, "\nMessages blocked by per-key ordering or limits: %d.\n", waiting)
	}
	if slices.ContainsFunc(list, func(p queuePartition) bool {
		return p.Window >= p.WindowMax && p.Available <= p.KeyWaiting && p.High < p.HighWatermark
	}) {
		fmt.Fprintln(s.out,
			"\nA window is full: in one or more partitions, the group has reached its limit of jobs in flight (queue.window.max) or of waiting jobs. Newer jobs in those partitions wait until some are finished.")
	}
}
