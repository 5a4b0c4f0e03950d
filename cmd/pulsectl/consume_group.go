package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// consumeGroup prints messages as a member of a consumer group. Each message is committed after it
// is printed, unless --ack none disables commits.
func (s *session) consumeGroup(ctx context.Context, f *consumeFlags, from pulsemq.Start,
	printer recordPrinter) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	name, _ := os.Hostname() // informational only
	options := []pulsemq.GroupOption{pulsemq.GroupTopics(f.topic), pulsemq.GroupStart(from),
		pulsemq.GroupClientName("pulsectl " + name),
		pulsemq.GroupReads(pulsemq.ConsumerSkipCorrupt(f.skip),
			pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest))}
	if f.ack == "none" {
		// Messages stay open for as long as the SDK allows. Without a revoke callback, a rebalance would wait for their acks.
		options = append(options, pulsemq.GroupAutoCommit(0), pulsemq.GroupMaxPollInterval(24*time.Hour),
			pulsemq.GroupOnRevoked(func([]pulsemq.GroupPartition) {}))
	}
	s.sayAbsent(ctx, client, f.topic)
	consumer, err := client.NewGroupConsumer(f.group, options...)
	if err != nil {
		return err
	}
	err = s.whileAuthenticated(ctx, client, func(ctx context.Context) error {
		return s.printGroup(ctx, consumer, printer, f)
	})
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil // an interrupt is a normal exit
	}
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timeout)
	defer cancel()
	if f.ack != "none" && err == nil {
		err = printer.flush() // before the commit
	}
	return errors.Join(err, consumer.Close(bound))
}

func (s *session) printGroup(ctx context.Context, consumer *pulsemq.GroupConsumer,
	printer recordPrinter, f *consumeFlags) error {
	left := f.count
	for record, err := range consumer.Records(ctx) {
		if lost := (*pulsemq.PartitionError)(nil); errors.As(err, &lost) && !lost.Stopped {
			fmt.Fprintf(s.err, "pulsectl: %s; continuing at offset %d\n", s.formatError(err),
				lost.Next)
			continue
		}
		if err != nil {
			return err
		}
		if err := printer.print(record); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		if err := printer.flush(); err != nil { // print before the ack
			return fmt.Errorf("write: %w", err)
		}
		if f.ack != "none" {
			consumer.Ack(record)
		}
		if left--; f.countGiven && left == 0 {
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// sayAbsent warns that the consumer is waiting for a topic that does not exist, which may be a
// typo. Other errors are reported when reading.
func (s *session) sayAbsent(ctx context.Context, client *pulsemq.Client, topic string) {
	if _, err := client.Admin().DescribeTopic(ctx, topic); errors.Is(err, pulsemq.ErrUnknownTopic) {
		near := ""
		if names, err := allTopics(ctx, client.Admin()); err == nil &&
			len(topic) >= suggestLettersMin {
			if name := core.Nearest(topic, names); name != "" {
				near = fmt.Sprintf(" (did you mean %q?)", name)
			}
		}
		fmt.Fprintf(s.err, "pulsectl: topic %q does not exist%s; waiting for it\n", topic, near)
	}
}

// explainGroupKind rewords a GROUP_KIND_MISMATCH that adding or removing --queue would fix. It
// returns any other error unchanged.
func (s *session) explainGroupKind(ctx context.Context, f *consumeFlags, failed error) error {
	if !errors.Is(failed, pulsemq.ErrGroupKindMismatch) {
		return failed
	}
	var group pulsemq.GroupDescription
	err := s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) (err error) {
		group, err = a.DescribeGroup(ctx, f.group)
		return err
	})
	switch {
	case err != nil, f.queue == (group.Kind == pulsemq.GroupQueue):
		return failed
	case f.queue:
		return pulsemq.ErrGroupKindMismatch.Errorf("%q is a consumer group: remove --queue", f.group)
	}
	return pulsemq.ErrGroupKindMismatch.Errorf("%q is a queue group: add --queue", f.group)
}
