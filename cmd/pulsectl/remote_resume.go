package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newRemoteResume(s *session) *cobra.Command {
	var c change
	var force bool
	cmd := &cobra.Command{
		Use:   "resume [TOPIC]",
		Short: "Resume the uploads of a fenced cluster or topic",
		Long: `A cluster or a partition fences itself when another cluster may need its objects in the
bucket. It then uploads, offloads and deletes nothing, so that it cannot harm them.

This command shows what is fenced and what resuming would destroy. Add --execute to delete
the foreign keys and upload again. Without TOPIC, it resumes the cluster. It needs the manage
permission on the cluster.

Resuming the cluster also needs --force if another cluster has used the bucket, or if the
bucket was lost and the cluster is to continue in an empty one.`,
		Example:           "  pulsectl remote resume\n  pulsectl remote resume orders --execute",
		Args:              optionalTopic,
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				r, err := operate.ResumeRemote(ctx, a, topicArgument(args), c.execute, force)
				if err == nil && r.Executed {
					err = awaitResumed(ctx, a, r.Topic)
				}
				if err != nil {
					return err
				}
				return s.printResume(&r)
			})
		},
	}
	c.flags(cmd)
	cmd.Flags().BoolVar(&force, "force", false, "resume the cluster even if that can lose messages")
	return cmd
}

// awaitResumed waits until the foreign keys are deleted.
func awaitResumed(ctx context.Context, a *pulsemq.Admin, topic string) error {
	for {
		fenced, err := operate.StillFenced(ctx, a, topic)
		if err == nil && !fenced {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.New("the broker has accepted the request, but has not resumed yet; run pulsectl remote status to see why")
		case <-time.After(operate.RemotePoll):
		}
	}
}

func (s *session) printResume(r *operate.RemoteResume) (err error) {
	subject := "the cluster"
	if r.Topic != "" {
		subject = "topic " + printable(r.Topic)
	}
	switch {
	case s.output == outputJSON:
		return printJSON(s, r)
	case len(r.Fences) == 0:
		_, err = fmt.Fprintf(s.out, "%s is not fenced; nothing to resume\n", subject)
		return err
	case r.Executed:
		_, err = fmt.Fprintf(s.out, "resumed the uploads of %s\n", subject)
		return err
	}
	var rows [][]string
	for _, f := range r.Fences {
		fenced := "the cluster"
		if f.Partition != nil {
			fenced = fmt.Sprintf("%s partition %d", f.Topic, *f.Partition)
		}
		rows = append(rows, []string{fenced, cmp.Or(strings.Join(f.Keys, " "), "-"), cmp.Or(f.Problem, "-")})
	}
	if err := s.table([]string{"TO RESUME", "FOREIGN KEYS", "ERROR"}, rows); err != nil {
		return err
	}
	flags := "--execute"
	if r.NeedsForce {
		flags += " --force"
	}
	_, err = fmt.Fprintf(s.out, "\n%s\n\nnothing was changed; add %s to resume %s\n", r.Warning, flags, subject)
	return err
}
