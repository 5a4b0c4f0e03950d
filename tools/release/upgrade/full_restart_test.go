package upgrade

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// filledCluster starts three nodes of a release, and fills them through the first.
func filledCluster(t *testing.T, r release, settings ...string) (*processtest.Cluster, *fixture) {
	c := processtest.NewCluster(t, 3, append(settings, withoutLogins)...)
	installAll(c, r)
	c.Start()
	s := &fixture{t, c.Nodes[0]}
	s.fill(r, "")
	return c, s
}

func installAll(c *processtest.Cluster, r release) {
	for _, n := range c.Nodes {
		r.install(n.Node)
	}
}

func crashAll(c *processtest.Cluster) {
	for _, n := range c.Nodes {
		n.Crash()
	}
}

func TestFullRestartOfEachRelease(t *testing.T) {
	t.Parallel()
	eachRelease(t, hasClusters, func(t *testing.T, old, current release) {
		c, s := filledCluster(t, old)
		s.wantCheck(old, current)
		if old.level < core.LevelFloor {
			upgradeAlone(t, c, old, current)
		}
		restartFully(c, s, old, current)
	})
}

// The previous release can't follow the raise, although it reads the level of the floor.
func TestFullRestartOfThePreviousReleaseIfItWasNeverFinalized(t *testing.T) {
	t.Parallel()
	old, previous, current := withLevel(t, core.LevelFloor-1), previousRelease(t), currentRelease(t)
	c, s := filledCluster(t, old)
	crashAll(c)
	installAll(c, previous)
	c.Start()
	s.wantCheck(old, current)
	upgradeAlone(t, c, previous, current)
	restartFully(c, s, old, current)
}

func TestANewNodeCannotJoinAClusterBelowTheFloor(t *testing.T) {
	t.Parallel()
	c := processtest.NewCluster(t, 3)
	installAll(c, withLevel(t, core.LevelFloor-1))
	c.Start()
	crashAll(c)
	installAll(c, previousRelease(t))
	c.Start()
	if err := c.Add().TryStart(); err == nil || !strings.Contains(err.Error(), "upgrade the cluster before you add this node") {
		t.Fatalf("the new node's startup returned %v", err)
	}
}

// upgradeAlone checks that one upgraded node waits, says why, and can still go back.
func upgradeAlone(t *testing.T, c *processtest.Cluster, old, current release) {
	n := c.Nodes[2]
	n.Crash()
	current.install(n.Node)
	processtest.Must(t, c.Launch(n.Node))
	n.AwaitLog("supports feature levels")
	n.AwaitLog("this upgrade needs a full restart")
	n.Stop()
	old.install(n.Node)
	n.Start()
	processtest.CLI{T: t, Program: old.dir + "/pulsectl", Flags: c.Ctl.Flags}.Run("cluster health --exit-when-healthy")
}

// restartFully upgrades a cluster after a crash of all nodes. The third node comes back only after the others
// have served, and must then be able to replace one of them.
func restartFully(c *processtest.Cluster, s *fixture, filledBy, current release) {
	crashAll(c)
	installAll(c, current)
	c.Start(c.Nodes[:2]...)
	s.wantLevel(filledBy.levelAfterUpgrade())
	s.wantContents(filledBy)

	c.Nodes[2].Start()
	c.Ctl.Run("cluster health --exit-when-healthy")
	c.Nodes[0].Stop()
	(&fixture{s.T, c.Nodes[2]}).wantOutput("consume jobs", "retrying\nacked\nrejected\nready\nnew\n")
	s.wantPassword(filledBy)
}

// A single broker can be migrated and become a cluster in one startup.
func TestABrokerOfTheFirstReleaseBootstrapsACluster(t *testing.T) {
	t.Parallel()
	old, c := withLevel(t, core.LevelFirst), processtest.NewCluster(t, 3)
	s := &fixture{t, c.Nodes[0]}
	s.Standalone = true
	s.with(old).Start()
	s.fill(old, "")
	s.Crash()
	s.with(currentRelease(t)).Standalone = false
	c.Start()
	s.wantLevel(core.LevelNewest)
	s.wantContents(old)
}
