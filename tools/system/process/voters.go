package process

import (
	"cmp"
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// votersMin is how many voters a cluster needs to survive the loss of a node.
const votersMin = 3

// AwaitVoters returns when a new cluster of three or more nodes can survive the loss of a node. A
// new cluster serves clients a moment earlier, while only the node that bootstrapped it votes.
func AwaitVoters(brokers string, options ...pulsemq.ClientOption) error {
	ctx, cancel := context.WithTimeout(context.Background(), readyWait)
	defer cancel()
	client, err := pulsemq.Connect(ctx, brokers, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	return Poll(ctx, readyWait, func() error {
		d, err := client.Admin().DescribeCluster(ctx)
		voters := 0
		for _, n := range d.Nodes {
			if n.Voter {
				voters++
			}
		}
		return cmp.Or(err, Want(voters >= votersMin, "the cluster has %d voters, want %d", voters, votersMin))
	})
}
