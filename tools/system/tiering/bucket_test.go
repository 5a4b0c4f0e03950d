package tiering

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
	"github.com/pulsemq/pulsemq/tools/system/process/s3test"
)

// fixture is a bucket, and the programs that an operator runs against it.
type fixture struct {
	t        *testing.T
	remote   core.RemoteConfig
	settings []string        // a broker's settings for the bucket
	ctl      processtest.CLI // connected to the newest broker or cluster
}

// newFixture returns an empty bucket: in SeaweedFS if that is installed, and otherwise a directory.
func newFixture(t *testing.T) *fixture {
	processtest.Programs(t)
	if !s3test.Available() {
		return directoryFixture(t, t.TempDir())
	}
	server := s3test.Start(t)
	return &fixture{t: t, remote: server.Config("drill"), settings: server.Settings("drill")}
}

func directoryFixture(t *testing.T, dir string) *fixture {
	return &fixture{t: t, remote: core.RemoteConfig{URL: dir}, settings: []string{"remote.url=" + dir}}
}

// remoteCommand runs pulsemq remote with the bucket's settings.
func (s *fixture) remoteCommand() processtest.CLI {
	return processtest.CLI{T: s.t, Program: processtest.Broker(s.t),
		Flags: slices.Concat([]string{"remote"}, process.Small, process.Set(s.settings...))}
}

// wantOutput checks the words that a pulsectl command prints, in any order.
func (s *fixture) wantOutput(command string, want ...string) {
	s.t.Helper()
	if got := slices.Sorted(strings.FieldsSeq(s.ctl.Run(command))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Fatalf("pulsectl %s prints %q, want %q", command, got, want)
	}
}

// clusters returns the IDs that pulsemq remote list shows.
func (s *fixture) clusters(flags ...string) (ids []string) {
	s.t.Helper()
	var list struct{ Clusters []struct{ ID string } }
	processtest.Must(s.t, json.Unmarshal([]byte(s.remoteCommand().With(flags...).Run("list -o json")), &list))
	for _, c := range list.Clusters {
		ids = append(ids, c.ID)
	}
	return ids
}

// restore restores a cluster into a node's data directory.
func (s *fixture) restore(id string, n *processtest.Node, flags ...string) {
	s.t.Helper()
	s.remoteCommand().Expect(strings.Join(append([]string{"restore", id, "--execute -o json --data-dir", n.Data}, flags...), " "),
		`0 "new_cluster":\s*"\w+"`)
}

// newBroker prepares a single broker, which pulsectl then connects to.
func (s *fixture) newBroker() *processtest.Node {
	n := processtest.NewNode(s.t, s.settings...)
	s.ctl = n.Ctl
	return n
}

// newCluster prepares three nodes, which pulsectl then connects to.
func (s *fixture) newCluster(settings ...string) *processtest.Cluster {
	c := processtest.NewCluster(s.t, 3, slices.Concat(s.settings, settings)...)
	s.ctl = c.Ctl
	return c
}

// keys lists the keys with a prefix, including their sizes and times.
func (s *fixture) keys(prefix string) []core.BucketKey {
	s.t.Helper()
	store, err := bucket.Open(&core.Config{Remote: s.remote})
	processtest.Must(s.t, err)
	op := &core.BucketOp{Kind: core.BucketList, Key: prefix}
	if store.Do(s.t.Context(), op); op.Err != nil || op.More {
		s.t.Fatalf("listing %s returns %d keys and the error %v", prefix, len(op.Keys), op.Err)
	}
	return op.Keys
}
