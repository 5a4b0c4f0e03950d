package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const allowStaleFlag = "allow-stale"

// listingCommands fail unless the controller confirms the metadata that they read. None of them changes the cluster, so
// they have the flag --allow-stale.
var listingCommands = []string{
	"topic list", "group describe", "group lag", "queue config", "queue describe", "queue list", "dlq list", "export",
	"backup", "user list", "role list", "quota list",
	"access acl list", "access explain", "access export", "access list", "access who", "access whoami",
}

// staleHint names the flag if a listing has failed because no controller confirmed the node's metadata. The broker's
// error has the same code as a shutdown, so only its text distinguishes the two.
func staleHint(cmd *cobra.Command, err error) string {
	if cmd.Flags().Lookup(allowStaleFlag) == nil || !strings.Contains(err.Error(), "may be out of date") {
		return ""
	}
	if code, _ := proto.CodeOf(err); code != proto.CodeShuttingDown {
		return ""
	}
	return "; to use this node's metadata anyway, add --" + allowStaleFlag
}

func addAllowStale(root *cobra.Command, s *session) {
	for _, path := range listingCommands {
		cmd, rest, err := root.Find(strings.Fields(path))
		core.Assert(err == nil && len(rest) == 0, "every listing command exists")
		cmd.Flags().BoolVar(&s.allowStale, allowStaleFlag, false,
			"use a node that cannot reach a controller; the result may lack recent changes")
	}
}
