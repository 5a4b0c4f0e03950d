package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
)

func newMirrorDemote(s *session) *cobra.Command {
	f := mirrorFlags{options: mirror.Options{Interval: 250 * time.Millisecond}}
	var o mirror.DemoteOptions
	var c change
	cmd := &cobra.Command{
		Use:   "demote",
		Short: "Make this cluster's topics read-only, so that another cluster can take over",
		Long: `Makes this cluster's topics read-only. Producers get an error, groups get no more
messages, and delayed messages and cron schedules stop. The command waits for the jobs in
flight and for the consumers to commit. You can run it again if it fails or is interrupted.
New groups get no messages either. Name this cluster's own readers with --exclude-group.
A consumer that assigns its own partitions can't be stopped this way, so stop it first.
Kafka consumers with the classic group protocol keep their partitions, so stop them when the
command names their group. A job that sends a message meanwhile gets an error, which uses one
of its attempts. The command needs the operate permission.

Next, run pulsectl mirror promote on the cluster that mirrors this one. Then start pulsectl
mirror run here, which continues in the same topics. To undo a demotion before the other
cluster is promoted, run pulsectl mirror promote --force here.

A mirror can't continue a topic that has messages which its source lacks. --discard replaces
such a topic with an empty one that has the same settings. That deletes its messages, jobs,
committed offsets, delayed messages and cron schedules. This cluster may have their only
copy, so first back up the topic with pulsectl backup.

Without --execute, it shows what it would demote.`,
		Example: `  pulsectl mirror demote --execute
  pulsectl mirror demote --topic orders --discard --execute`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.Wait < 0:
				return usagef("--wait %v: must not be negative", o.Wait)
			case o.Discard && len(f.topics) == 0:
				return usagef("--discard deletes messages, so it needs --topic")
			}
			o.Execute, o.Waiting = !c.dryRun, s.obstaclePrinter()
			return s.withMirror(cmd.Context(), &f, false, func(m *mirror.Mirror) error {
				d, err := m.Demote(cmd.Context(), o)
				if err == nil || d != nil && d.Executed {
					if err := s.printDemotion(d); err != nil {
						return err
					}
				}
				return err
			})
		},
	}
	f.registerTopics(cmd)
	f.registerGroupSelection(cmd)
	acceptDefaults(cmd, "hold-groups")
	flags := cmd.Flags()
	flags.DurationVar(&o.Wait, "wait", 5*time.Minute, "how long to wait for the jobs in flight and the consumers")
	flags.BoolVar(&o.Discard, "discard", false, "also delete the topics' messages, so that a mirror copies them from the start")
	c.flags(cmd)
	return cmd
}

func (s *session) printDemotion(d *mirror.Demotion) error {
	if s.output == outputJSON {
		return printJSON(s, d)
	}
	format := "would demote topic %s"
	switch {
	case d.Executed && d.Discarded:
		format = "demoted topic %s and deleted its messages"
	case d.Executed:
		format = "demoted topic %s"
	case d.Discarded:
		format = "would demote topic %s and delete its messages"
	}
	var b strings.Builder
	for _, topic := range d.Mirrors {
		fmt.Fprintf(&b, "topic %s is already a mirror\n", printable(topic))
	}
	for _, topic := range d.Topics {
		fmt.Fprintf(&b, format+"\n", printable(topic))
	}
	if !d.Executed && len(d.Topics) > 0 {
		b.WriteString("nothing was changed; add --execute to demote\n")
	}
	_, err := fmt.Fprint(s.out, b.String())
	return err
}
