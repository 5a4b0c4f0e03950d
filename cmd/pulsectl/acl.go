package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

func newACL(s *session) *cobra.Command {
	return parentCommand("acl", "Manage Kafka-style ACLs, including deny rules", newACLList(s),
		newACLChange(s, "create", proto.AccessOpAddACL, "Create an ACL"),
		newACLChange(s, "delete", proto.AccessOpRemoveACL, "Delete the ACL that matches exactly, and the equivalent grant"))
}

func (s *session) storedACLs(ctx context.Context) (acls []access.ACL, err error) {
	err = s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) (err error) {
		acls, err = a.ACLs(ctx)
		return err
	})
	return acls, err
}

func newACLList(s *session) *cobra.Command {
	return &cobra.Command{
		Use:     "list [PRINCIPAL]",
		Short:   "List all ACLs, or those with exactly this principal",
		Example: "  pulsectl access acl list\n  pulsectl access acl list User:shop",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			stored, err := s.storedACLs(cmd.Context())
			if err != nil {
				return err
			}
			var list []operate.ACL
			for _, acl := range stored {
				if len(args) == 0 || acl.Principal == principalOf("User:", args[0]) {
					list = append(list, operate.ACLOf(acl))
				}
			}
			header := []string{"EFFECT", "PRINCIPAL", "OPERATION", "RESOURCE", "NAME", "PATTERN", "HOST"}
			return printList(s, list, header, func(a operate.ACL) []string {
				pattern := "literal"
				if a.Prefix {
					pattern = "prefix"
				}
				return []string{a.Effect, a.Principal, a.Operation, a.Resource, a.Name, pattern, a.Host}
			})
		},
	}
}

func newACLChange(s *session, verb string, op proto.AccessOp, short string) *cobra.Command {
	var given operate.ACL
	cmd := &cobra.Command{
		Use:   verb + " EFFECT PRINCIPAL OPERATION RESOURCE [NAME]",
		Short: short,
		Example: "  pulsectl access acl " + verb + " allow User:shop read topic orders. --prefix\n" +
			"  pulsectl access acl " + verb + " deny 'User:*' all topic orders.audit",
		Args: cobra.RangeArgs(4, 5),
		RunE: func(cmd *cobra.Command, args []string) error {
			given.Effect, given.Principal = args[0], principalOf("User:", args[1])
			given.Operation, given.Resource, given.Name = args[2], args[3], strings.Join(args[4:], "")
			acl, err := parseACL(given)
			if err == nil && op == proto.AccessOpAddACL {
				err = operate.CheckACLMatches(acl)
			}
			if err != nil {
				return usagef("%v", err)
			}
			changes := []proto.AccessChange{{Op: op, ACL: &acl}}
			if op == proto.AccessOpRemoveACL {
				p, err := s.wholePolicy(cmd.Context())
				if err != nil {
					return err
				}
				if !p.HasACL(acl) { // success would suggest that the access is gone
					return fmt.Errorf("the ACL %q does not exist; to see the ACLs, run pulsectl access acl list",
						access.ACLText(&acl))
				}
				changes = p.RevokingGrants(changes)
			}
			if err := s.alterAccess(cmd.Context(), changes...); err != nil {
				return err
			}
			return s.reportStillAllowed(cmd.Context(), changes[:1])
		},
	}
	cmd.Flags().BoolVar(&given.Prefix, "prefix", false, "match every name that starts with NAME")
	cmd.Flags().StringVar(&given.Host, "host", "*", "match only clients with this IP `address` or CIDR range")
	return cmd
}

func parseACL(given operate.ACL) (access.ACL, error) {
	acl, err := given.Parse()
	if problem := access.ACLProblem(&acl); err == nil && problem != "" {
		err = errors.New(problem)
	}
	return acl, err
}
