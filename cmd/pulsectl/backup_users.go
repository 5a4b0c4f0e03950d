package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/backup"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// usersChoice selects whether a backup or a restore includes users.
type usersChoice struct {
	with, only bool
	chosen     bool // one of the flags was given
}

func (u *usersChoice) declare(cmd *cobra.Command, verb string, byDefault bool) {
	cmd.Flags().BoolVar(&u.with, "users", byDefault,
		"also "+verb+" users, password hashes, roles, grants, ACLs and quotas (needs the secure permission)")
	cmd.Flags().BoolVar(&u.only, "users-only", false, verb+" only users and their permissions, without topics")
}

func (u *usersChoice) wanted() bool { return u.with || u.only }

func (u *usersChoice) check(cmd *cobra.Command, job *backup.Job) error {
	u.chosen = cmd.Flags().Changed("users") || u.only
	if u.only && len(job.Topics) > 0 {
		return usagef("--users-only cannot be used with topic names: to include both users and topics, use --users")
	}
	return nil
}

// backUpUsers backs up the users if they are wanted. By default, they are wanted if the cluster has any.
func (s *session) backUpUsers(ctx context.Context, job *backup.Job, users usersChoice) error {
	if !users.wanted() {
		return nil
	}
	if !users.chosen {
		if has, err := job.ClusterHasUsers(ctx); err != nil || !has {
			return err
		}
		if other, err := job.HasOtherUsers(); err != nil {
			return err
		} else if other { // they may be all that is left of a lost cluster's users
			return fmt.Errorf("the backup in %s has users that may be from another cluster; add --users to replace them, or --users=false to keep them", job.Dir)
		}
	}
	done, err := job.BackUpUsers(ctx)
	if errors.Is(err, pulsemq.ErrNotAllowed) && !users.only {
		return fmt.Errorf("cannot back up users and ACLs: %w; to back up the topics without them, add --users=false", err)
	} else if err != nil {
		return err
	}
	return s.printUsers("Backed up", done.Copied, done)
}

func (s *session) printUsers(verb string, count int, done backup.UsersSummary) error {
	if s.output == outputJSON {
		return printJSON(s, map[string]backup.UsersSummary{"users": done})
	}
	_, err := fmt.Fprintf(s.out, "%s %s (users, roles, and other identities with grants), as of %s.\n", verb,
		counted(count, "principal"), done.Time.Format(time.RFC3339))
	if done.ACLs > 0 {
		_, err = fmt.Fprintf(s.out, "%s %s.\n", verb, counted(done.ACLs, "ACL"))
	}
	for _, acl := range done.SkippedACLs {
		_, err = fmt.Fprintf(s.out, "Skipped an ACL of a principal that already exists: %s\n", printable(acl))
	}
	if len(done.Kept) > 0 {
		_, err = fmt.Fprintf(s.out, "These already exist and were not changed: %s\n",
			printable(strings.Join(done.Kept, ", ")))
	}
	if len(done.Differing) > 0 {
		fmt.Fprintf(s.err, "warning: the passwords, permissions or other settings of these principals differ from the backup: %s. To make them match, add --match-users\n",
			printable(strings.Join(done.Differing, ", ")))
	}
	return err
}
