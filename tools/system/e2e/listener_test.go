package e2e

import (
	"net"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The node without the listener bootstraps the cluster, so it is also the controller.
func TestHealthNamesAMissingListener(t *testing.T) {
	c := processtest.NewCluster(t, 3)
	var public processtest.CLI
	for _, n := range c.Nodes[1:] {
		address, err := process.FreeAddress()
		processtest.Must(t, err)
		host, port, _ := net.SplitHostPort(address)
		n.Set("listeners.public.host="+host, "listeners.public.port="+port)
		public = processtest.Pulsectl(t, address)
	}
	c.Start(c.Nodes...)
	c.Ctl.Run("topic create orders --partitions 3")
	c.Ctl.Run("cluster health --exit-when-healthy")
	public.Expect("cluster health", `3 3 of 3 nodes up, 3 of 3 partitions available\nnode 1 lacks the listener`)
	public.Expect("cluster nodes", `0 (?m)^1 +- +up,missing-listener `)
}
