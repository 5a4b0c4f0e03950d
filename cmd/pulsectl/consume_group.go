package main

import (
	"context"
	"errors"
	"fmt"
	"os"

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
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	name, _ := os.Hostname() // informational only
	options := []pulsemq.GroupOption{pulsemq.GroupTopics(f.topic), pulsemq.GroupStart(from),
		pulsemq.GroupClientName("pulsectl " + name),
		pulsemq.GroupOnRebalance(failIfDeleted(reading, stop, client, f.topic)),
		pulsemq.GroupConsumerOptions(pulsemq.ConsumerSkipCorrupt(f.skip),
			pulsemq.ConsumerReset(pulsemq.ConsumerResetEarliest))}
	if f.ack == "none" {
		options = append(options, pulsemq.GroupExplicitCommitsOnly())
	}
	s.sayAbsent(ctx, client, f.topic)
	consumer, err := client.NewGroupConsumer(f.group, options...)
	if err != nil {
		return err
	}
	err = s.whileAuthenticated(reading, client, func(ctx context.Context) error {
		return s.printGroup(ctx, consumer, printer, f)
	})
	if stop(nil); errors.Is(context.Cause(reading), pulsemq.ErrUnknownTopic) {
		err = context.Cause(reading)
	}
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
		if s.reportGap(err) {
			continue
		}
		if err != nil {
			return err
		}
		if err := printer.print(record); err != nil {
			return fmt.Errorf("write: %w", err)
		}
		if err := printer.flush(); err != nil { // before the ack
			return fmt.Errorf("write: %w", err)
		}
		consumer.Ack(record)
		if left--; f.countGiven && left == 0 {
			break
		}
	}
	return ctx.Err()
}

// failIfDeleted returns hooks that fail a context if the topic has been deleted. The group may revoke its
// partitions before a read notices that, and would then wait for the topic to be recreated. The check runs in
// the background, because it asks every leader, and the group's handover waits for the hooks.
func failIfDeleted(ctx context.Context, fail context.CancelCauseFunc, client *pulsemq.Client, topic string) pulsemq.GroupHooks {
	check := func(context.Context, *pulsemq.GroupConsumer, []pulsemq.GroupPartition) {
		go func() {
			if _, err := client.Admin().DescribeTopic(ctx, topic); errors.Is(err, pulsemq.ErrUnknownTopic) {
				fail(err)
			}
		}()
	}
	return pulsemq.GroupHooks{Revoked: check, Lost: check}
}

// reportGap prints an error after which a partition continues at another offset, and reports whether err is one.
func (s *session) reportGap(err error) bool {
	lost, ok := errors.AsType[*pulsemq.PartitionError](err)
	if !ok || lost.Stopped {
		return false
	}
	fmt.Fprintf(s.err, "pulsectl: %s; continuing at offset %d\n", s.formatError(err), lost.Next)
	return true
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
