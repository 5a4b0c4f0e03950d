package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// This file has the helpers shared by the user, role, grant and quota commands.

// parentCommand builds a command that only groups subcommands.
func parentCommand(use, short string, below ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Example: below[0].Example, Args: noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(below...)
	return cmd
}

// printList prints JSON lines or a table.
func printList[T any](s *session, list []T, header []string, row func(T) []string) error {
	if s.output == outputJSON {
		return printJSON(s, list...)
	}
	var rows [][]string
	for _, item := range list {
		rows = append(rows, row(item))
	}
	return s.table(header, rows)
}

// principalOf qualifies a bare name with the kind of principal that the command manages.
func principalOf(kind, name string) string {
	if access.Kind(name) == "" {
		return kind + name
	}
	return name
}

// describeAccess also returns the response as a policy that can be queried.
func (s *session) describeAccess(ctx context.Context) (reported *pulsemq.Access, p *access.Policy,
	err error) {
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) (err error) {
		if reported, err = a.DescribeAccessWithACLs(ctx); err == nil {
			p, err = access.NewPolicy(reported.Principals)
		}
		if err == nil {
			p = p.WithACLs(reported.ACLs)
		}
		return err
	})
	return reported, p, err
}

// wholePolicy fails if the caller may see only part of the policy, so that a partial list does not
// look complete.
func (s *session) wholePolicy(ctx context.Context) (*access.Policy, error) {
	reported, p, err := s.describeAccess(ctx)
	if err == nil && !reported.Complete {
		err = lacksSecure(reported.Caller)
	}
	return p, err
}

func lacksSecure(principal string) error {
	return fmt.Errorf("%s does not have the secure permission on the cluster; authenticate as an administrator, or use --brokers unix:DATA/admin.sock",
		principal)
}

// alterAccess makes changes and prints them.
func (s *session) alterAccess(ctx context.Context, changes ...proto.AccessChange) error {
	if err := s.checkEffects(ctx, changes); err != nil {
		return err
	}
	return s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error { return s.sendAccessChanges(ctx, a, changes) })
}

func (s *session) sendAccessChanges(ctx context.Context, a *pulsemq.Admin, changes []proto.AccessChange) error {
	for _, some := range pulsemq.SplitAccessChanges(changes) {
		if err := a.AlterAccess(ctx, some...); err != nil {
			return err
		}
		if err := s.printChanges(some); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) printChanges(changes []proto.AccessChange) (err error) {
	for i := 0; i < len(changes) && err == nil; i++ {
		name, text := describeAccessChange(&changes[i])
		if s.output == outputJSON {
			err = printJSON(s, map[string]string{"principal": name, "change": access.ChangeText(&changes[i])})
		} else {
			_, err = fmt.Fprintln(s.out, printable(name+": "+text))
		}
	}
	return err
}

// describeAccessChange returns the principal that a change is about, and the change in words.
func describeAccessChange(c *proto.AccessChange) (name, text string) {
	switch {
	case c.ACL != nil:
		return c.ACL.Principal, access.ChangeText(c)
	case c.Op == proto.AccessOpSetQuota && c.Quota != nil:
		return c.Principal, fmt.Sprintf("%v %s", c.Op, quotaTextOf(*c.Quota).summary())
	}
	return c.Principal, access.ChangeText(c)
}

// newPrincipalChange builds a command that takes only a name.
func newPrincipalChange(s *session, kind string, op proto.AccessOp, short string) *cobra.Command {
	verb := strings.ReplaceAll(op.String(), "_", "-")
	var c change
	cmd := &cobra.Command{Use: verb + " NAME", Short: short, Args: oneArgument("NAME"),
		Example: fmt.Sprintf("  pulsectl %s %s billing", strings.TrimSuffix(kind, ":"), verb),
		RunE: func(cmd *cobra.Command, args []string) error {
			changes := []proto.AccessChange{{Op: op, Principal: principalOf(kind, args[0])}}
			stops, previews := stopsSchedules(&changes[0]), c.dryRun || s.asks(&c)
			if stops && previews {
				s.noteStoppedSchedules(cmd.Context(), changes[0].Principal)
			}
			if c.dryRun {
				fmt.Fprintln(s.err, "Dry run. Without --dry-run, this change would be applied:")
				return s.printChanges(changes)
			}
			if s.asks(&c) {
				if err := s.confirm(cmd.Context(), "Delete "+changes[0].Principal); err != nil {
					return err
				}
			}
			err := s.alterAccess(cmd.Context(), changes...)
			if stops && !previews && err == nil { // the search must not delay a revocation
				s.noteStoppedSchedules(cmd.Context(), changes[0].Principal)
			}
			return err
		}}
	if op == proto.AccessOpDelete { // no dry run by default: a revocation must not be a no-op
		c.atOnce = true
		c.flags(cmd)
	}
	return cmd
}

// principalLine is a principal as lists show it.
type principalLine struct {
	Name string `json:"name"`
	declaration
	SecretSince    time.Time `json:"secret_since,omitzero"`
	OldSecretUntil time.Time `json:"old_secret_until,omitzero"`
}

func (s *session) printPrincipals(entries []*access.Entry) error {
	var lines []principalLine
	for _, e := range entries {
		line := principalLine{Name: e.Name, declaration: declare(e)}
		for i, secret := range e.Secrets {
			if end := time.UnixMilli(int64(secret.ExpiresMs)); i == 0 {
				line.SecretSince = time.UnixMilli(int64(secret.CreatedMs)).UTC()
			} else if end.After(time.Now()) {
				line.OldSecretUntil = end.UTC()
			}
		}
		lines = append(lines, line)
	}
	return printList(s, lines, []string{"NAME", "STATE", "ROLES", "GRANTS"},
		func(l principalLine) []string {
			return []string{l.Name, l.state(), cmp.Or(strings.Join(l.Roles, ", "), "-"),
				cmp.Or(strings.Join(l.Grants, ", "), "-")}
		})
}

func (l *principalLine) state() string {
	switch {
	case l.disabled():
		return "disabled"
	case access.Kind(l.Name) != access.User:
		return "-"
	case l.SecretSince.IsZero():
		return "no password"
	case !l.OldSecretUntil.IsZero():
		return "old password valid until " + l.OldSecretUntil.Format(time.RFC3339)
	}
	return "password set " + l.SecretSince.Format(time.DateOnly)
}

// newPrincipalList builds a command that lists principals of one kind, or all if kind is empty.
func newPrincipalList(s *session, parent, kind, short string) *cobra.Command {
	return &cobra.Command{Use: "list", Short: short, Args: noArgument,
		Example: "  pulsectl " + parent + " list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := s.wholePolicy(cmd.Context())
			if err != nil {
				return err
			}
			if len(p.ACLs()) > 0 {
				defer fmt.Fprintf(s.err, "The cluster also has %s: run pulsectl access acl list\n",
					counted(len(p.ACLs()), "ACL"))
			}
			return s.printPrincipals(slices.DeleteFunc(slices.Clone(p.Entries()),
				func(e *access.Entry) bool {
					return !strings.HasPrefix(e.Name, kind) || e.Name == access.Default
				}))
		}}
}
