package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/cluster/access"
)

func newAccess(s *session) *cobra.Command {
	return parentCommand("access", "Inspect, export and apply permissions",
		newAccessExplain(s), newAccessWho(s), newAccessWhoAmI(s),
		newPrincipalList(s, "access", "", "List all principals with their roles and grants"),
		newAccessExport(s), newAccessApply(s, "diff"), newAccessApply(s, "apply"), newACL(s))
}

func (s *session) printAllowances(list []allowance) error {
	return printList(s, list, []string{"PRINCIPAL", "PERMISSION", "VIA", "GRANTED"},
		func(a allowance) []string {
			granted := "built in"
			if a.ACL {
				granted = "ACL"
			} else if a.By != "" {
				granted = a.At.Format(time.RFC3339) + " by " + a.By
			}
			return []string{a.Principal, a.Grant, a.Through, granted}
		})
}

func newAccessExplain(s *session) *cobra.Command {
	words := grantWords{exact: true}
	var groups []string
	var host, subject string
	cmd := &cobra.Command{
		Use:     "explain PRINCIPAL PERMISSION [NAME]",
		Short:   "Show why a principal has a permission, or how to grant it",
		Example: "  pulsectl access explain shop produce orders.eu",
		Args:    cobra.RangeArgs(2, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted, err := words.read(args[1], args[2:])
			if err != nil {
				return err
			}
			q, err := s.newAccessQuery(cmd.Context(), wanted, host)
			if err != nil {
				return err
			}
			id := &access.Identity{Name: access.PrincipalOf(principalOf(access.User, args[0])), Subject: subject}
			if reported := q.reported; id.Name == reported.Caller {
				id.Groups, id.Subject = reported.CallerGroups, cmp.Or(subject, reported.CallerSubject)
			} else if !reported.Complete {
				return lacksSecure(reported.Caller)
			}
			for _, group := range groups {
				id.Groups = append(id.Groups, access.Group+group)
			}
			return s.explainAccess(q, id)
		},
	}
	words.flags(cmd)
	cmd.Flags().StringArrayVar(&groups, "member-of", nil,
		"assume that the principal's token includes this `group` (repeatable)")
	cmd.Flags().StringVar(&host, "host", "", "evaluate ACLs for a client with this IP `address` (default: any)")
	cmd.Flags().StringVar(&subject, "subject", "", "evaluate ACLs for a certificate with this distinguished `name`")
	return cmd
}

func (s *session) explainAccess(q *accessQuery, id *access.Identity) error {
	list, denies, wanted := q.allowances(id), q.denies(id), q.wanted
	switch e := q.policy.Entry(id.Name); {
	case e == nil && access.Kind(id.Name) == access.User:
		return fmt.Errorf("denied: %s does not exist", id.Name)
	case e != nil && e.Disabled:
		return fmt.Errorf("denied: %s is disabled. To enable it, run:\n  pulsectl user enable %s",
			id.Name, operate.ShellWord(id.Name))
	case len(list) > 0:
		if denies != "" {
			fmt.Fprintf(s.err, "These ACLs deny it on some hosts:%s\n", denies)
		}
		return s.printAllowances(list)
	case q.allowedBy(q.decider.Permissions(id)):
		return fmt.Errorf("denied: %s receives the failed jobs of a topic that an ACL denies to %s", wanted.Name, id.Name)
	case denies != "":
		return fmt.Errorf("denied: %s does not have the permission %s. These ACLs override any grant:%s",
			id.Name, access.GrantText(wanted), denies)
	}
	what := wanted.Right.String()
	if wanted.Name != "" {
		what += " " + operate.ShellWord(wanted.Name)
	}
	if strings.HasSuffix(wanted.Name, "*") {
		what += " --exact"
	}
	return fmt.Errorf("denied: %s does not have the permission %s. To grant it, run:\n  pulsectl grant %s --on %v --to %s",
		id.Name, access.GrantText(wanted), what, wanted.Resource, operate.ShellWord(id.Name))
}

func newAccessWho(s *session) *cobra.Command {
	words := grantWords{exact: true}
	cmd := &cobra.Command{
		Use:     "who PERMISSION [NAME]",
		Short:   "List the principals that have a permission",
		Example: "  pulsectl access who consume payments.eu\n  pulsectl access who secure",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			wanted, err := words.read(args[0], args[1:])
			if err != nil {
				return err
			}
			q, err := s.newAccessQuery(cmd.Context(), wanted, "")
			if err != nil {
				return err
			}
			if !q.reported.Complete {
				return lacksSecure(q.reported.Caller)
			}
			var list []allowance
			for _, name := range q.candidates() {
				list = append(list, q.allowances(&access.Identity{Name: name})...)
			}
			return s.printAllowances(list)
		},
	}
	words.flags(cmd)
	return cmd
}

func newAccessWhoAmI(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "whoami",
		Short:   "Show the principal you are authenticated as, with its groups and roles",
		Example: "  pulsectl access whoami",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reported, p, err := s.describeAccess(cmd.Context())
			if err != nil {
				return err
			}
			var entries []*access.Entry
			for _, name := range append([]string{reported.Caller}, reported.CallerGroups...) {
				entries = append(entries, cmp.Or(p.Entry(name), &access.Entry{Name: name}))
			}
			id := &access.Identity{Name: reported.Caller, Groups: reported.CallerGroups}
			for _, e := range p.Sources(id) {
				if !slices.Contains(entries, e) {
					entries = append(entries, e)
				}
			}
			return s.printPrincipals(entries)
		},
	}
}
