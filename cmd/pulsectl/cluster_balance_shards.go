package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newClusterBalanceShards(s *session) *cobra.Command {
	var c change
	var node uint32
	cmd := &cobra.Command{
		Use:   "balance-shards off|on|reset",
		Short: "Turn shard balancing off or on, or undo its moves",
		Long: `Each node moves partitions between its shards (threads) to even out their load.

  off    leaves the partitions on their current shards
  on     resumes balancing
  reset  turns balancing off, and returns the partitions to their default placement

Without --execute, the command only shows each node's state. DISPLACED counts the partitions
that a reset would move. A reset runs in the background, and clients keep working.

Partitions keep their shards across restarts, but off and on last only until a node restarts.
To keep balancing off, also set broker.balance-shards=false in each node's configuration.`,
		Example:   "  pulsectl cluster balance-shards off --execute\n  pulsectl cluster balance-shards reset --node 2 --execute",
		Args:      oneArgument("off, on or reset"),
		ValidArgs: []string{"off", "on", "reset"},
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.admin(cmd.Context(), func(ctx context.Context, a *pulsemq.Admin) error {
				ctx, cancel := context.WithTimeout(ctx, s.timeout)
				defer cancel()
				nodes, err := operate.BalanceShards(ctx, a, args[0], node, c.execute)
				if err != nil {
					return err
				}
				if s.output == outputJSON {
					err = printJSON(s, nodes...)
				} else {
					err = s.table([]string{"NODE", "BALANCING", "AFTER A RESTART", "DISPLACED"}, balancingRows(nodes))
				}
				if err != nil {
					return err
				}
				return s.explainBalancing(nodes, args[0], c.execute)
			})
		},
	}
	cmd.Flags().Uint32Var(&node, "node", 0, "change only the node with this `ID`")
	c.flags(cmd)
	return cmd
}

func balancingRows(nodes []operate.ShardBalancing) (rows [][]string) {
	word := map[bool]string{false: "off", true: "on"}
	for _, n := range nodes {
		if n.Error == "" {
			rows = append(rows, []string{fmt.Sprint(n.Node), word[n.Enabled], word[n.Configured], fmt.Sprint(n.Displaced)})
		}
	}
	return rows
}

// explainBalancing prints what the operator still has to do. It returns an error if a node has failed.
func (s *session) explainBalancing(nodes []operate.ShardBalancing, action string, executed bool) error {
	var failed int
	var temporary, moving bool
	for _, n := range nodes {
		if n.Error != "" {
			fmt.Fprintf(s.err, "pulsectl: node %d: %s\n", n.Node, printable(n.Error))
			failed++
		}
		temporary, moving = temporary || n.Enabled != n.Configured, moving || n.Displaced > 0
	}
	if !executed {
		fmt.Fprintln(s.err, "pulsectl: nothing was changed; add --execute to apply the change")
	}
	if executed && action == "reset" && moving {
		fmt.Fprintln(s.err, "pulsectl: the partitions are moving; to see how many are left, repeat the command without --execute")
	}
	if executed && temporary {
		fmt.Fprintf(s.err, "pulsectl: this lasts until a node restarts; to keep it, set broker.balance-shards=%t\n", action == "on")
	}
	if failed > 0 {
		return fmt.Errorf("the command failed on %s; repeat it with --node", counted(failed, "node"))
	}
	return nil
}
