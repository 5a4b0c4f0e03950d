package metadata

import (
	"fmt"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A node whose metadata is below core.LevelFloor starts twice. The first startup opens no partition, publishes no
// view and runs no controller. It is Ready once a cluster.FeatureRaise is durably applied on this node, and must then
// be stopped. The second is an ordinary startup, and writes meta/level. See ADR 30.

// migration is the state of a startup that only raises the feature level.
type migration struct {
	from core.Level // 0 in an ordinary startup
	done bool
}

// Migrating reports whether this startup only raises the feature level.
func (s *Service) Migrating() bool { return s.migration.from != 0 }

// beginMigration decides whether this startup migrates, after the log has been replayed.
func (s *Service) beginMigration() {
	if s.state.NeedsRaise() {
		s.migration.from = s.state.FeatureLevel()
		s.shard.Ports.Log.Info("the data is from an earlier release; migrating it",
			"feature_level", int(s.migration.from))
	}
}

// runMigration replaces applyChanges. It drops the committed changes, because the next startup opens
// the partitions as the metadata has them.
func (s *Service) runMigration() {
	for s.queued.Len() > 0 && s.decider.committed(*s.queued.Front()) {
		c := s.queued.Pop()
		if c.state == nil { // a single broker applies a command only once it is durable
			c.outcome, _ = s.state.Apply(c.command)
			c.state = s.state
		}
		if !s.migration.done && !c.state.NeedsRaise() {
			s.migration.done = true
			s.logMigration(c)
		}
	}
}

func (s *Service) logMigration(c *change) {
	log, raised := s.shard.Ports.Log, &c.outcome.Raised
	log.Info("migrated the data; earlier releases can no longer open it",
		"from_level", int(s.migration.from), "feature_level", int(c.state.FeatureLevel()))
	for _, topic := range raised.KeptArchives {
		log.Warn("changed retention.unfinished from delete to keep, so that archived dead jobs are not deleted; the topic can now grow",
			"topic", topic)
	}
	if raised.NoRoom {
		log.Warn("the metadata is too large for more topic settings; existing topics use the defaults of retention.unfinished and remote.storage.enable")
	}
}

func newRaise() cluster.Command { return &cluster.FeatureRaise{Level: core.LevelNewest} }

// proposeRaise starts a single broker's migration.
func (l localLog) proposeRaise() error {
	s := l.service
	// A broker with the wrong node ID must fail while it can still be rolled back.
	if _, err := s.state.PlanRegister(s.shard.Options.Rules.Node, s.shard.Options.DirectoryID); err != nil {
		return fmt.Errorf("cannot register this node: %w", err)
	}
	// The change ends only if it fails, because runMigration drops it otherwise.
	failed := func(err *proto.Error) { s.host.Fail(fmt.Errorf("cannot migrate the data: %w", err)) }
	if err := s.submit(&change{service: s, command: newRaise(), done: failed}); err != nil {
		failed(err)
	}
	return nil
}

// proposeRaise replaces runController. Each leader proposes once, because only a new term can lose a proposal.
func (rn *raftNode) proposeRaise() {
	term := rn.leaderTerm()
	if term == 0 || term == rn.raisedIn || !rn.service.state.NeedsRaise() {
		return
	}
	if _, err := rn.group.Propose(cluster.AppendCommand(nil, newRaise())); err == nil {
		rn.raisedIn = term
	}
}

// migrationWaitReason explains why a node that has no leader can't migrate.
func (rn *raftNode) migrationWaitReason() string {
	return fmt.Sprintf("the data is at feature level %d, so this upgrade needs a full restart: stop every node of the earlier release, and start it with this one. A majority of the metadata voters %v must be upgraded; this node is connected to %v",
		rn.service.migration.from, rn.group.Members().Voters, rn.peers.Up())
}

// checkJoinedLevel returns an error if a new node has joined a cluster that is below core.LevelFloor.
func (s *Service) checkJoinedLevel() error {
	if s.Migrating() || !s.state.NeedsRaise() {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, but this release needs level %d: upgrade the cluster before you add this node",
		s.state.FeatureLevel(), core.LevelFloor)
}
