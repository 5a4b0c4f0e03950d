package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
)

// obstacleRepeat is how often a promotion repeats what it is waiting for.
const obstacleRepeat = 30 * time.Second

func newMirrorPromote(s *session) *cobra.Command {
	var f mirrorFlags
	var o mirror.PromoteOptions
	var c change
	var force bool
	cmd := &cobra.Command{
		Use:   "promote --from kafka://HOST:PORT",
		Short: "Finish copying, and make the mirrored topics writable",
		Long: `Cuts over to this cluster. Stop the source's producers and consumers first. If the source is
PulseMQ, also run pulsectl mirror demote there, which stops its jobs and cron schedules.

The command waits until the source receives no more messages, has no open transaction and
no active group, and is completely copied. It then copies the groups' offsets once more,
and makes the mirrors ordinary topics. You can run it again if it fails or is interrupted.
It promotes nothing if a selected topic is not mirrored, has stopped, lacks one of the
source's settings or may have diverged, or if the source may hide topics or groups.

A consumer that assigns its own partitions is noticed only by its commits, so make
--quiet-period longer than its commit interval. If a group lacks an offset in a partition
with messages, the command waits up to 20 seconds for the group's consumers to start here.

Unless the source is demoted, it still accepts writes and delivers its delayed messages.
pulsectl mirror status reports those. Send them again if you need them, and end the report with
  pulsectl topic alter TOPIC --unset mirror.promoted.offsets

Without --execute, it shows what it would promote and what it would wait for.

If the source is lost, use --force. It promotes the topics as they are, without contacting
the source. Messages that were not copied yet are lost. Groups are reset to the last offsets
whose output was completely copied.`,
		Example: `  pulsectl mirror promote --from kafka://kafka-1:9092
  pulsectl mirror promote --from kafka://kafka-1:9092 --topic 'orders*' --execute
  pulsectl mirror promote --force --execute`,
		Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case o.Quiet < 0:
				return usagef("--quiet-period %v: must not be negative", o.Quiet)
			case o.Wait <= o.Quiet:
				return usagef("--wait %v: must be longer than --quiet-period (%v)", o.Wait, o.Quiet)
			}
			ctx := cmd.Context()
			o.Waiting = s.obstaclePrinter()
			return s.withMirror(ctx, &f, !force, func(m *mirror.Mirror) (err error) {
				var p *mirror.Promotion
				switch {
				case force:
					p, err = m.Force(ctx, !c.dryRun, o.Wait)
				case c.dryRun:
					p, err = m.Plan(ctx, o)
				default:
					p, err = m.Promote(ctx, o)
				}
				if err == nil || p != nil && p.Executed {
					if err := s.printPromotion(p); err != nil {
						return err
					}
				}
				return err
			})
		},
	}
	f.register(cmd)
	f.registerGroups(cmd)
	acceptDefaults(cmd, "scheduled")
	f.registerUsers(cmd)
	flags := cmd.Flags()
	flags.DurationVar(&o.Quiet, "quiet-period", 5*time.Second, "how long the source must receive no messages")
	flags.DurationVar(&o.Wait, "wait", 5*time.Minute, "how long to wait before giving up")
	flags.BoolVar(&o.IgnoreActiveGroups, "ignore-active-groups", false,
		"don't wait for the source's consumers to stop; they may then process some messages twice")
	flags.BoolVar(&force, "force", false, "promote the topics as they are, without contacting the source")
	c.flags(cmd)
	return cmd
}

// obstaclePrinter returns a function that prints each obstacle when it appears, and now and then
// while it lasts.
func (s *session) obstaclePrinter() func([]mirror.Obstacle) {
	printed := map[mirror.Obstacle]time.Time{}
	return func(obstacles []mirror.Obstacle) {
		for _, o := range obstacles {
			key := mirror.Obstacle{Reason: o.Reason, Name: o.Name}
			if time.Since(printed[key]) > obstacleRepeat {
				printed[key] = time.Now()
				fmt.Fprintf(s.err, "waiting: %s\n", printable(o.Text))
			}
		}
	}
}

func (s *session) printPromotion(p *mirror.Promotion) error {
	if s.output == outputJSON {
		return printJSON(s, p)
	}
	var b strings.Builder
	line := func(format string, args ...any) { b.WriteString(printable(fmt.Sprintf(format, args...)) + "\n") }
	promoted, copied, reset := "would promote", "would copy", "would reset"
	if p.Executed {
		promoted, copied, reset = "promoted", "copied", "reset"
	}
	for _, topic := range p.AlreadyPromoted {
		line("topic %s is already promoted", topic)
	}
	for _, topic := range p.NotMirrored {
		line("topic %s exists at the source, but is not mirrored", topic)
	}
	for _, g := range p.Groups {
		switch {
		case g.InUse && g.Reset > 0:
			line("did not reset the provisional offsets of group %s, because it already has consumers here", g.Group)
		case g.Reset > 0:
			line("%s group %s to its last safe offsets in %s", reset, g.Group, counted(g.Reset, "partition"))
		case g.InUse:
			line("did not copy the offsets of group %s, because it already has consumers here", g.Group)
		case g.Ahead > 0:
			line("%s the offsets of group %s, except in %s where it is further ahead here", copied, g.Group,
				counted(g.Ahead, "partition"))
		default:
			line("%s the offsets of group %s in %s", copied, g.Group, counted(g.Partitions, "partition"))
		}
	}
	for _, t := range p.Topics {
		line("%s topic %s", promoted, t.Topic)
		if t.Problem != "" {
			line("topic %s has a problem: %s", t.Topic, t.Problem)
		}
	}
	for _, o := range p.Obstacles {
		line("would wait: %s", o.Text)
	}
	if !p.Executed && len(p.Topics)+len(p.Groups) > 0 {
		line("nothing was changed; add --execute to promote")
	}
	_, err := fmt.Fprint(s.out, b.String())
	return err
}
