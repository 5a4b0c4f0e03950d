package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/access"
)

func newAccess(s *session) *cobra.Command {
	return parentCommand("access", "Inspect, export and apply permissions",
		newAccessExplain(s), newAccessWho(s), newAccessWhoAmI(s),
		newPrincipalList(s, "access", "", "List all principals with their roles and grants"),
		newAccessExport(s), newAccessApply(s, "diff"), newAccessApply(s, "apply"))
}

// allowance is a grant that permits a principal's action.
type allowance struct {
	Principal string    `json:"principal"`
	Through   string    `json:"through"` // grant holder: the principal, its group or its role
	Grant     string    `json:"grant"`
	By        string    `json:"granted_by,omitempty"`
	At        time.Time `json:"granted_at,omitzero"`
}

// allowances evaluates each grant with the same code that brokers use.
func allowances(p *access.Policy, id *access.Identity, wanted *access.Grant) (list []allowance) {
	for _, e := range p.Sources(id) {
		for _, g := range e.Grants {
			if access.NewPermissions(g).On(wanted.Resource, wanted.Name).Has(wanted.Right) {
				a := allowance{Principal: id.Name, Through: e.Name, Grant: access.GrantText(&g),
					By: g.GrantedBy}
				if g.GrantedMs > 0 {
					a.At = time.UnixMilli(int64(g.GrantedMs)).UTC()
				}
				list = append(list, a)
			}
		}
	}
	return list
}

func (s *session) printAllowances(list []allowance) error {
	return printList(s, list, []string{"PRINCIPAL", "PERMISSION", "VIA", "GRANTED"},
		func(a allowance) []string {
			granted := "built in"
			if a.By != "" {
				granted = a.At.Format(time.RFC3339) + " by " + a.By
			}
			return []string{a.Principal, a.Grant, a.Through, granted}
		})
}

func newAccessExplain(s *session) *cobra.Command {
	words := grantWords{exact: true}
	var groups []string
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
			reported, p, err := s.describeAccess(cmd.Context())
			if err != nil {
				return err
			}
			id := &access.Identity{Name: principalOf(access.User, args[0])}
			if id.Name == reported.Caller {
				id.Groups = reported.CallerGroups
			} else if !reported.Complete {
				return lacksSecure(reported)
			}
			for _, group := range groups {
				id.Groups = append(id.Groups, access.Group+group)
			}
			return s.explainAccess(p, id, wanted)
		},
	}
	words.flags(cmd)
	cmd.Flags().StringArrayVar(&groups, "member-of", nil,
		"assume that the principal's token includes this `group` (repeatable)")
	return cmd
}

func (s *session) explainAccess(p *access.Policy, id *access.Identity, wanted *access.Grant) error {
	list := allowances(p, id, wanted)
	switch e := p.Entry(id.Name); {
	case e == nil && access.Kind(id.Name) == access.User:
		return fmt.Errorf("denied: %s does not exist", id.Name)
	case e != nil && e.Disabled:
		return fmt.Errorf("denied: %s is disabled. To enable it, run:\n  pulsectl user enable %s",
			id.Name, shellWord(id.Name))
	case len(list) > 0:
		return s.printAllowances(list)
	}
	what := wanted.Right.String()
	if wanted.Name != "" {
		what += " " + shellWord(wanted.Name)
	}
	if strings.HasSuffix(wanted.Name, "*") {
		what += " --exact"
	}
	return fmt.Errorf("denied: %s does not have the permission %s. To grant it, run:\n  pulsectl grant %s --on %v --to %s",
		id.Name, access.GrantText(wanted), what, wanted.Resource, shellWord(id.Name))
}

func shellWord(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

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
			p, err := s.wholePolicy(cmd.Context())
			if err != nil {
				return err
			}
			var list []allowance
			for _, e := range p.Entries() {
				if !e.Disabled && access.Kind(e.Name) != access.Role {
					list = append(list, allowances(p, &access.Identity{Name: e.Name}, wanted)...)
				}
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
