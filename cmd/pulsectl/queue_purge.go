package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// queuePurge holds the arguments of queue purge.
type queuePurge struct {
	group, topic string
	force        bool
	change
}

// purgedTopic is a topic in JSON output of queue purge.
type purgedTopic struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	operate.Depth
	Executed  bool  `json:"executed"`
	Scheduled int64 `json:"scheduled_kept,omitempty"` // messages that are still delivered later
	Blocked   int64 `json:"blocked_kept,omitempty"`   // messages that an open transaction blocks

	ends map[uint32]int64 // by partition, as of when the jobs were counted
}

func newQueuePurge(s *session) *cobra.Command {
	var f queuePurge
	cmd := &cobra.Command{
		Use:   "purge GROUP",
		Short: "Drop all of a queue group's unfinished jobs",
		Long: `Shows how many jobs a queue group has not finished. Add --execute to drop them, along with
its dead jobs. The group then receives only newer jobs.

The messages stay in the topic, so other groups are not affected. Scheduled messages and
the dead-letter topic are not affected either.

An open transaction blocks the messages after it. The purge waits up to 2 seconds for the
transaction to end. If it stays open, the purge drops the earlier jobs and exits with 1.

Stop the workers first, or add --force, which ends their leases and makes them rejoin.`,
		Example:           "  pulsectl queue purge mailer\n  pulsectl queue purge mailer --execute --force",
		Args:              oneArgument("GROUP"),
		ValidArgsFunction: s.groupNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.group = args[0]
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				return s.purgeQueue(ctx, a, &f)
			})
		},
	}
	cmd.Flags().StringVar(&f.topic, "topic", "", "purge only this topic (default: all of the group's topics)")
	cmd.Flags().BoolVar(&f.force, "force", false, "purge even if the group has workers")
	f.change.flags(cmd)
	s.completeFlag(cmd, "topic", allTopics)
	return cmd
}

func (s *session) purgeQueue(ctx context.Context, a *pulsemq.Admin, f *queuePurge) error {
	blocked, err := f.awaitTransactions(ctx, a)
	if err != nil {
		return err
	}
	topics, err := f.count(ctx, a)
	if err != nil {
		return err
	}
	var incomplete error
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		t, verb := topics[name], "would drop"
		scheduled, _ := a.DescribeScheduled(ctx, name, 0, nil) // only for the note below
		t.Scheduled, t.Blocked = scheduled.Waiting, blocked[name]
		if t.Blocked > 0 {
			incomplete = errors.Join(incomplete, fmt.Errorf("topic %s: the purge leaves %s that an open transaction blocks: purge again when the transaction has ended (see pulsectl transaction list --topic %[1]s)",
				name, counted(t.Blocked, "message")))
		}
		if f.execute {
			if err := a.PurgeQueue(ctx, f.group, name, t.ends, f.force); err != nil {
				return fmt.Errorf("topic %s: %w", name, err)
			}
			verb = "dropped"
		}
		if s.output == outputJSON {
			err = printJSON(s, *t)
		} else {
			_, err = fmt.Fprintf(s.out,
				"topic %s: %s %s (%d ready, %d in flight, %d retrying, %d failed)\n", name, verb,
				counted(t.Unfinished()+t.Dead, "job"), t.Ready, t.InFlight, t.Retrying, t.DeadLettering+t.Dead)
			if t.Scheduled > 0 {
				fmt.Fprintf(s.out, "topic %s: %s will still be delivered (see pulsectl scheduled cancel --all)\n",
					name, counted(t.Scheduled, "scheduled message"))
			}
		}
		if err != nil {
			return err
		}
	}
	if f.execute {
		return incomplete
	}
	if incomplete != nil {
		fmt.Fprintf(s.err, "pulsectl: %v\n", incomplete)
	}
	if s.output != outputJSON {
		_, err = fmt.Fprintln(s.out, "nothing was changed; add --execute to purge")
	}
	return err
}

// purgeWait is how long a purge waits for the open transactions in the group's topics.
const purgeWait = 2 * time.Second

// awaitTransactions returns the messages that stay blocked, by topic. A dry run does not wait.
func (f *queuePurge) awaitTransactions(ctx context.Context, a *pulsemq.Admin) (map[string]int64, error) {
	topics, err := f.count(ctx, a)
	if err != nil {
		return nil, err
	}
	blocked, deadline := map[string]int64{}, time.Now()
	if f.execute {
		deadline = deadline.Add(purgeWait)
	}
	for name := range topics {
		if blocked[name], err = awaitTransactions(ctx, a, name, time.Until(deadline)); err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return blocked, nil
}

// count returns the group's jobs by topic.
func (f *queuePurge) count(ctx context.Context, a *pulsemq.Admin) (map[string]*purgedTopic, error) {
	if err := wantQueueGroup(ctx, a, f.group); err != nil {
		return nil, err
	}
	partitions, err := a.DescribeQueueIn(ctx, f.group, f.topic)
	if err != nil {
		return nil, err
	}
	topics := map[string]*purgedTopic{}
	for _, p := range partitions {
		if p.Topic == "" || f.topic != "" && p.Topic != f.topic {
			continue
		}
		if p.Err != nil {
			return nil, fmt.Errorf("topic %s partition %d: %w", p.Topic, p.Partition, p.Err)
		}
		if topics[p.Topic] == nil {
			topics[p.Topic] = &purgedTopic{Group: f.group, Topic: p.Topic, Executed: f.execute,
				ends: map[uint32]int64{}}
		}
		topics[p.Topic].Add(&p)
		topics[p.Topic].ends[p.Partition] = p.HighWatermark
	}
	switch {
	case len(topics) > 0:
		return topics, nil
	case f.topic != "":
		return nil, fmt.Errorf("queue group %q does not consume topic %q (see pulsectl queue list)",
			f.group, f.topic)
	}
	return nil, fmt.Errorf("queue group %q does not consume any topic", f.group)
}

// awaitTransactions waits for a limited time until consumers can read all messages that a topic has
// now. It returns how many of those messages open transactions still block.
func awaitTransactions(ctx context.Context, a *pulsemq.Admin, topic string, wait time.Duration) (int64, error) {
	first, err := a.DescribeTopic(ctx, topic)
	for d, deadline := first, time.Now().Add(wait); err == nil; d, err = a.DescribeTopic(ctx, topic) {
		var blocked int64
		for i, p := range first.Partitions[:min(len(first.Partitions), len(d.Partitions))] {
			blocked += max(0, p.ActualHighWatermark-d.Partitions[i].HighWatermark)
		}
		if blocked == 0 || !time.Now().Before(deadline) {
			return blocked, nil
		}
		core.Sleep(ctx, 50*time.Millisecond)
	}
	return 0, err
}
