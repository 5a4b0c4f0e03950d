package e2e

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestAnEmptyNodeWithoutOtherSeedsNeedsPermissionToBootstrap(t *testing.T) {
	c := processtest.NewCluster(t, 2)
	first := c.Nodes[0]
	first.Set("cluster.seeds=" + strings.Replace(first.Peers, "127.0.0.1", "[::ffff:127.0.0.1]", 1)) // an alias of itself
	processtest.Must(t, c.Launch(first.Node))
	first.AwaitLog("cluster.seeds lists no other node")
	first.Stop()

	first.Start("cluster.bootstrap-if-empty=true")
	first.Ctl.Run("topic create events")
	first.Stop()
	first.Start()
	first.Ctl.Expect("topic list", `0 (?s).*events`)
}
