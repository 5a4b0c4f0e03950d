package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/backup"
	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
)

// usersMatch selects whether a restore also changes and deletes existing users.
type usersMatch struct {
	wanted bool
	keep   []string
}

func (m *usersMatch) declare(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&m.wanted, "match-users", false,
		"with --users or --users-only, also change existing users to match the backup, and delete all others")
	declareKeptUsers(cmd, &m.keep)
}

func (m *usersMatch) check(users usersChoice) (err error) {
	switch {
	case m.wanted && !users.wanted():
		return usagef("--match-users needs --users or --users-only")
	case len(m.keep) > 0 && !m.wanted:
		return usagef("--keep-user needs --match-users")
	}
	m.keep, err = keptUsers(m.keep)
	return err
}

func declareKeptUsers(cmd *cobra.Command, names *[]string) {
	cmd.Flags().StringArrayVar(names, "keep-user", nil,
		"leave this cluster's own `principal` as it is, such as ops or group:platform; repeatable")
}

// keptUsers returns the principals that the values of --keep-user name.
func keptUsers(names []string) (principals []string, err error) {
	for _, name := range names {
		name = principalOf(access.User, name)
		// An ACL can name a certificate by its subject, as in user:CN=ops.
		if problem := access.NameProblem(name); problem != "" && !strings.Contains(name, "=") {
			return nil, usagef("--keep-user: %s", problem)
		}
		principals = append(principals, name)
	}
	return principals, nil
}

// restoreUsers returns errFindings if the users should match the backup, but an administrator doesn't.
func (s *session) restoreUsers(ctx context.Context, job *backup.Job, users usersChoice, match usersMatch) error {
	switch {
	case !users.chosen:
		return s.checkUsersLeftOut(ctx, job)
	case !users.wanted():
		return nil
	case !match.wanted:
		done, err := job.RestoreUsers(ctx)
		if err != nil {
			return err
		}
		return s.printUsers("Restored", done.Copied, done)
	}
	done, plan, err := job.MatchUsers(ctx, match.keep)
	if err != nil {
		return err
	}
	if err := s.printMatch(done, plan); err != nil || len(plan.Held) == 0 {
		return err
	}
	fmt.Fprintf(s.err, "These administrators or their roles differ from the backup, and were not changed: %s. If one is this cluster's own, name it with --keep-user. Otherwise, delete it and restore again.\n",
		printable(strings.Join(plan.Held, ", ")))
	return errFindings
}

// checkUsersLeftOut requires a choice if a restore without the backup's users could let someone read its messages.
func (s *session) checkUsersLeftOut(ctx context.Context, job *backup.Job) error {
	switch missing, err := job.MissingDenies(ctx); {
	case errors.Is(err, backup.ErrNoUsers):
		return nil
	case err != nil:
		return fmt.Errorf("cannot compare the backup's deny ACLs with the cluster's: %w; to skip that, add --users=false", err)
	case missing > 0:
		return fmt.Errorf("nothing was restored: the backup has %s that the cluster may lack; add --users to restore users and ACLs too, or --users=false to restore only the topics",
			counted(missing, "deny ACL"))
	}
	fmt.Fprintln(s.err, "The backup also has users, which are restored only with --users.")
	return nil
}

func (s *session) printMatch(done backup.UsersSummary, plan *spec.AccessPlan) error {
	if s.output == outputJSON {
		return printJSON(s, map[string]backup.UsersSummary{"users": done})
	}
	if err := s.printChanges(plan.Changes); err != nil {
		return err
	}
	_, err := fmt.Fprintf(s.out, "Changed %s to match the backup of %s.\n", counted(done.Copied, "principal"),
		done.Time.Format(time.RFC3339))
	if len(done.Kept) > 0 {
		_, err = fmt.Fprintf(s.out, "These are this cluster's own, and were not changed: %s\n", printable(strings.Join(done.Kept, ", ")))
	}
	return err
}
