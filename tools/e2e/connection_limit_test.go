package e2e

import (
	"fmt"
	"net"
	"regexp"
	"testing"

	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestHealthNamesTheConnectionLimit(t *testing.T) {
	const limit = 30
	c := processtest.StartCluster(t, 3, fmt.Sprint("network.max-connections=", limit), "network.handshake-timeout=5m")
	c.Ctl.Run("topic create orders --partitions 3")
	c.Ctl.Run("cluster health --exit-when-healthy")
	d, err := c.Connect().Admin().DescribeCluster(processtest.Context(t))
	processtest.Must(t, err)
	full, other := c.Nodes[d.Controller-1], c.Nodes[d.Controller%3]
	for command, want := range map[string]string{
		"cluster health": `3 of 3 nodes up, 3 of 3 partitions available\nnode %d is running but rejects new connections \(.*network.max-connections.*\s*$`,
		"cluster nodes":  `(?m)^%d .* up,rejecting `,
		"health":         `Node %d is rejecting new connections`,
		"connections":    `node %d is not included: .*network.max-connections`,
	} {
		// A flood also makes the node close some connections without sending an error.
		for range 4 * limit {
			conn, err := net.Dial("tcp", full.Clients)
			processtest.Must(t, err)
			defer conn.Close()
		}
		full.AwaitLog("rejecting new connections")
		want = fmt.Sprintf(want, full.ID)
		if got := other.Ctl.Try(command); !regexp.MustCompile(want).MatchString(got.Output + got.Stderr) {
			t.Errorf("pulsectl %s printed %q, want %q", command, got.Output+got.Stderr, want)
		}
	}
}
