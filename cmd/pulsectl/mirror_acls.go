package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
)

func newMirrorCopyACLs(s *session) *cobra.Command {
	var f mirrorFlags
	var c change
	cmd := &cobra.Command{
		Use:   "copy-acls --from kafka://HOST:PORT",
		Short: "Copy a Kafka cluster's ACLs",
		Long: `Adds all of the source's ACLs to this cluster. Without --execute, it only lists them. It needs
Describe on Kafka's cluster, DescribeConfigs on a topic, and the secure permission here.

Denies are stored first, so an interrupted copy never allows more than the source does. If
a deny is invalid here, nothing is copied. An invalid allow is skipped, with exit code 3.

Run the command again to copy new ACLs. It never deletes one, but lists those that the
source doesn't have. It doesn't copy users or quotas.`,
		Example: "  pulsectl mirror copy-acls --from kafka://kafka-1:9092 --execute",
		Args:    noArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return s.withMirror(cmd.Context(), &f, true, func(m *mirror.Mirror) error {
				result, err := m.CopyACLs(cmd.Context(), !c.dryRun)
				if err == nil {
					err = s.printACLCopy(result)
				}
				if err == nil && len(result.Skipped) > 0 {
					return errFindings
				}
				return err
			})
		},
	}
	f.registerSource(cmd)
	c.flags(cmd)
	return cmd
}

func (s *session) printACLCopy(c *mirror.ACLCopy) error {
	if s.output == outputJSON {
		return printJSON(s, c)
	}
	var b strings.Builder
	list := func(label string, acls []string) {
		for _, acl := range acls {
			fmt.Fprintf(&b, "%s: %s\n", label, printable(acl))
		}
	}
	copied := "would copy"
	if c.Executed {
		copied = "copied"
	}
	list(copied, c.Added)
	list("cannot copy", c.Skipped)
	list("only at the destination", c.OnlyHere)
	fmt.Fprintf(&b, "%s %s; %d already present\n", copied, counted(len(c.Added), "ACL"), c.Present)
	if !c.Executed && len(c.Added) > 0 {
		b.WriteString("nothing was changed; add --execute to copy\n")
	}
	_, err := fmt.Fprint(s.out, b.String())
	return err
}
