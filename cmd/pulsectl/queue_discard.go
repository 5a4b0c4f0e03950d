package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// queueDiscardFlags are the flags of queue discard and queue requeue.
type queueDiscardFlags struct {
	group, topic string
	partition    uint32
	offset       int64
	change

	partitionGiven, offsetGiven bool
	requeue                     bool
}

// discardedPartition is a partition in JSON output of discard, with the number of requested records
// that were dead.
type discardedPartition struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Dead      uint64 `json:"dead"`
	Executed  bool   `json:"executed"`
}

func newQueueDiscard(s *session) *cobra.Command {
	return s.deadJobsCommand(queueDiscardFlags{}, &cobra.Command{
		Use:   "discard GROUP",
		Short: "Discard a queue group's dead messages",
		Long: `In a group without a dead-letter topic, a message is dead once it is rejected or runs out
of retries. Dead messages are kept until you discard or requeue them.

This command shows how many there are. Add --execute to make the group stop tracking them.
The messages themselves stay in the topic until retention deletes them.

With --offset, the command fails if that message is not dead. A dry run can check this
reliably only for messages that queue describe lists.`,
		Example: `  pulsectl queue discard mailer
  pulsectl queue discard mailer --topic orders -p 0 --offset 17 --execute`,
	})
}

func newQueueRequeue(s *session) *cobra.Command {
	return s.deadJobsCommand(queueDiscardFlags{requeue: true}, &cobra.Command{
		Use:   "requeue GROUP",
		Short: "Run a queue group's dead messages again",
		Long: `In a group without a dead-letter topic, a message is dead once it is rejected or runs out
of retries. This command shows how many there are. Add --execute to deliver them again,
with all of their attempts. Other queue groups are not affected.

The broker archives a dead message once it is older than retention.ms, or if there are very
many. Such a message returns with a new offset, so consumer groups read it again.

pulsectl queue failed also shows the messages, and includes dead-lettered jobs.`,
		Example: `  pulsectl queue requeue mailer --execute
  pulsectl queue requeue mailer --topic orders -p 0 --offset 17 --execute`,
	})
}

// deadJobsCommand completes queue discard and queue requeue, which differ only in the outcome.
func (s *session) deadJobsCommand(f queueDiscardFlags, cmd *cobra.Command) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = oneArgument("GROUP"), s.groupNames
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f.group = args[0]
		f.partitionGiven, f.offsetGiven = cmd.Flags().Changed("partition"), cmd.Flags().Changed("offset")
		switch {
		case f.offsetGiven && !f.partitionGiven:
			return usagef("--offset requires a partition: add -p PARTITION")
		case f.offsetGiven && f.offset < 0:
			return usagef("--offset %d: must be 0 or more", f.offset)
		}
		return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
			return s.endDead(ctx, a, &f)
		})
	}
	flags := cmd.Flags()
	flags.StringVar(&f.topic, "topic", "", "topic that contains the dead messages (needed if the group consumes several)")
	flags.Uint32VarP(&f.partition, "partition", "p", 0, cmd.Name()+" only from this partition (default: all)")
	flags.Int64Var(&f.offset, "offset", 0, cmd.Name()+" only the message at this offset (default: all dead messages)")
	f.change.flags(cmd)
	s.completeFlag(cmd, "topic", allTopics)
	return cmd
}

func (s *session) endDead(ctx context.Context, a *pulsemq.Admin, f *queueDiscardFlags) error {
	end, verb, done := a.DiscardDead, "discard", "discarded"
	if f.requeue {
		end, verb, done = a.RequeueDead, "requeue", "requeued"
	}
	if err := wantQueueGroup(ctx, a, f.group); err != nil {
		return err
	}
	if f.topic == "" {
		if err := f.chooseTopic(ctx, a); err != nil {
			return err
		}
	}
	var selected []uint32
	if f.partitionGiven {
		selected = []uint32{f.partition}
	}
	d, err := a.AwaitLeaders(ctx, f.topic, selected...)
	if err != nil {
		return err
	}
	if f.partitionGiven && int(f.partition) >= len(d.Partitions) {
		return usagef("-p %d: topic %s has %s", f.partition, f.topic,
			counted(len(d.Partitions), "partition"))
	}
	list, err := a.DescribeQueueIn(ctx, f.group, f.topic)
	if err != nil {
		return err
	}
	var all []discardedPartition
	var failed error // a partition that is full doesn't stop the others
	total := uint64(0)
	for _, p := range list {
		if p.Topic != f.topic || f.partitionGiven && p.Partition != f.partition || p.Dead == 0 {
			continue
		}
		if p.Err != nil {
			return fmt.Errorf("partition %d: %w", p.Partition, p.Err)
		}
		base, next, dead := p.LowOffset, p.HighOffset, p.Dead
		if f.offsetGiven {
			base, next, dead = f.offset, f.offset+1, 1
			if knownNotDead(&p, f.offset) {
				continue
			}
		}
		if f.execute {
			n, err := end(ctx, f.group, f.topic, p.Partition, base, next)
			if err != nil {
				failed = cmp.Or(failed, fmt.Errorf("partition %d: %w", p.Partition, err))
			} else if f.requeue && uint64(n) < dead {
				failed = cmp.Or(failed, fmt.Errorf("partition %d: %s could not be requeued; they are no longer dead, or failed before the upgrade to 0.4 was finalized",
					p.Partition, counted(dead-uint64(n), "message")))
			}
			dead = uint64(n)
		}
		if dead == 0 {
			continue // another client got there first
		}
		total += dead
		all = append(all, discardedPartition{f.group, f.topic, p.Partition, dead, f.execute})
	}
	if failed != nil && total == 0 {
		return failed
	}
	if caveat := operate.RequeueCaveat(&d); caveat != "" && f.requeue && !f.execute && total > 0 {
		fmt.Fprintf(s.err, "pulsectl: %s\n", caveat)
	}
	if f.offsetGiven && len(all) == 0 {
		return fmt.Errorf("topic %q partition %d: the message at offset %d is not dead in group %q; nothing was changed",
			f.topic, f.partition, f.offset, f.group)
	}
	if s.output == outputJSON {
		return cmp.Or(printJSON(s, all...), failed)
	}
	for _, p := range all {
		fmt.Fprintf(s.out, "partition %d: %s\n", p.Partition, counted(int(p.Dead), "dead message"))
	}
	switch {
	case total == 0:
		fmt.Fprintf(s.out, "no dead messages to %s in topic %s\n", verb, f.topic)
	case f.execute:
		fmt.Fprintf(s.out, "%s %s\n", done, counted(total, "message"))
	default:
		fmt.Fprintf(s.out, "nothing was changed; add --execute to %s them\n", verb)
	}
	return failed
}

// chooseTopic sets the topic to the only one that the group consumes.
func (f *queueDiscardFlags) chooseTopic(ctx context.Context, a *pulsemq.Admin) error {
	list, err := a.DescribeQueue(ctx, f.group)
	if err != nil {
		return err
	}
	var topics []string
	for _, p := range list {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	switch topics = slices.Compact(topics); len(topics) {
	case 0:
		return usagef("group %q consumes no topic yet, so it has no dead messages", f.group)
	case 1:
		f.topic = topics[0]
		return nil
	}
	return usagef("--topic is required, because group %q consumes several topics: %s", f.group,
		printable(strings.Join(topics, ", ")))
}

// knownNotDead reports whether the description proves that a record is not dead: it is outside the
// range the group has started, is listed in another state, or is missing from a complete list of
// dead records.
func knownNotDead(p *pulsemq.QueuePartition, offset int64) bool {
	known, behind := uint64(0), p.LowOffset
	for _, d := range p.DeadPlaces {
		if d.Base <= offset && offset < d.Next {
			return false
		}
		known += uint64(d.Next - d.Base)
		behind = d.Next
	}
	for _, b := range p.Blockers {
		if b.Offset == offset {
			return b.State != pulsemq.QueueDead
		}
		if b.State == pulsemq.QueueDead && b.Offset >= behind {
			known++
		}
	}
	return offset < p.LowOffset || offset >= p.HighOffset || known == p.Dead
}
