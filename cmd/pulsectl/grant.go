package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

const permissionsHelp = `Permissions:
  on a topic         see, produce, consume, manage
  on a group         see, join, manage
  on a transaction   see, produce, manage (NAME is a Kafka client's transactional.id)
  on the cluster     operate, manage, secure

A NAME that ends with * matches every name with that prefix. A principal is user:NAME (or
just NAME), cert:NAME, token:NAME, group:NAME (a group claimed by a token) or role:NAME.`

func newGrant(s *session) *cobra.Command {
	cmd := newGrantChange(s, "to", proto.AccessOpGrant, proto.AccessOpAssign,
		"Grant permissions or a role to a principal")
	cmd.Example = `  pulsectl grant produce 'orders.*' --to shop
  pulsectl grant consume 'orders.*' --as 'billing-*' --to billing
  pulsectl grant manage 'billing-*' --on group --to cert:deploy
  pulsectl grant produce 'billing-*' --on transaction --to billing
  pulsectl grant role:operator --to group:platform-team`
	return cmd
}

func newRevoke(s *session) *cobra.Command {
	cmd := newGrantChange(s, "from", proto.AccessOpRevoke, proto.AccessOpUnassign,
		"Revoke permissions or a role from a principal")
	cmd.Long = cmd.Short + `.

Revoking a permission also deletes the equivalent ACL. If another grant or ACL still gives
the permission, the command names it and exits with 3.

` + permissionsHelp
	cmd.Example = "  pulsectl revoke produce 'orders.*' --from shop"
	return cmd
}

func newGrantChange(s *session, whom string, ofGrant, ofRole proto.AccessOp,
	short string) *cobra.Command {
	var principal, group string
	var words grantWords
	cmd := &cobra.Command{
		Use:   ofGrant.String() + " PERMISSION[,PERMISSION] [NAME] | role:NAME",
		Short: short,
		Long:  short + ".\n\n" + permissionsHelp,
		Args:  cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			principal := principalOf(access.User, principal)
			if access.Kind(args[0]) == access.Role {
				if len(args) > 1 || group != "" || words != (grantWords{}) {
					return usagef("a role cannot be combined with NAME, --as, --on or --exact")
				}
				return s.alterAccess(cmd.Context(),
					proto.AccessChange{Op: ofRole, Principal: principal, Role: args[0]})
			}
			grants, err := words.readAll(args[0], args[1:], group)
			if err != nil {
				return err
			}
			var changes []proto.AccessChange
			for _, g := range grants {
				changes = append(changes,
					proto.AccessChange{Op: ofGrant, Principal: principal, Grant: g})
			}
			if err := s.alterAccess(cmd.Context(), changes...); err != nil {
				return err
			}
			return s.reportStillAllowed(cmd.Context(), changes)
		},
	}
	cmd.Flags().StringVar(&principal, whom, "", "the `principal` whose permissions change")
	_ = cmd.MarkFlagRequired(whom)
	cmd.Flags().StringVar(&group, "as", "", "also include the join permission on this `group`")
	cmd.Flags().BoolVar(&words.exact, "exact", false, "treat a trailing * as part of the name, not as a wildcard")
	words.flags(cmd)
	return cmd
}

// grantWords are the flags that control how RIGHT [NAME] is interpreted.
type grantWords struct {
	on    string
	exact bool
}

func (w *grantWords) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&w.on, "on", "",
		"resource type: topic, group, transaction or cluster (default: group for join, cluster for operate and secure, otherwise topic)")
}

func (w grantWords) readAll(permissions string, name []string, group string) ([]*access.Grant, error) {
	var grants []*access.Grant
	for permission := range strings.SplitSeq(permissions, ",") {
		g, err := w.read(permission, name)
		if err != nil {
			return nil, err
		}
		grants = append(grants, g)
	}
	if group == "" {
		return grants, nil
	}
	g, err := grantWords{exact: w.exact}.read("join", []string{group})
	return append(grants, g), err
}

// read builds a grant from a permission and an optional name.
func (w grantWords) read(permission string, name []string) (*access.Grant, error) {
	switch {
	case w.on != "":
	case permission == "join":
		w.on = "group"
	case permission == "operate" || permission == "secure":
		w.on = "cluster"
	default:
		w.on = "topic"
	}
	g, err := access.NewGrant(permission, w.on, strings.Join(name, ""), w.exact)
	if err != nil {
		return nil, usageError{err}
	}
	return g, nil
}
