package main

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/operate"
)

func newClusterVoters(s *session) *cobra.Command {
	return &cobra.Command{
		Use:   "voters",
		Short: "Show the metadata quorum and how many failures it can survive",
		Long: `The voters elect the controller. Without a majority of them, leaders cannot fail over and
topics cannot change. The controller chooses the voters and spreads them across racks.

EPOCH counts the metadata changes that a voter has applied, and LAG is how many it is missing.`,
		Example: "  pulsectl cluster voters\n  pulsectl cluster voters -o json",
		Args:    noArgument,
		RunE: s.showCluster(func(c *operate.ClusterState) error {
			q := c.Quorum()
			if s.output == outputJSON {
				return printJSON(s, q)
			}
			var rows [][]string
			for _, v := range q.Voters {
				role, epoch, lag, node := "voter", "-", "-", c.Node(v.Node)
				if v.Controller {
					role = "controller"
				}
				if v.Epoch != 0 {
					epoch, lag = strconv.FormatUint(v.Epoch, 10), strconv.FormatUint(v.Lag, 10)
				}
				rows = append(rows, []string{nodeList(v.Node), role, nodeStateText(&node),
					cmp.Or(v.Rack, "-"), epoch, lag})
			}
			if err := s.table([]string{"NODE", "ROLE", "STATE", "RACK", "EPOCH", "LAG"}, rows); err != nil {
				return err
			}
			_, err := fmt.Fprintln(s.out, printable(q.Summary))
			return err
		}),
	}
}
