package tiering

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/bucket"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
	"github.com/pulsemq/pulsemq/tools/process/s3test"
)

// commandWait ends a command that waits for a lost message.
const commandWait = 2 * time.Minute

// site is a bucket, and the programs that an operator runs against it.
type site struct {
	t      *testing.T
	remote core.RemoteConfig
	// flags are the broker's flags for the bucket.
	flags []string
	// brokers and login are what pulsectl connects with.
	brokers string
	login   []string
}

// newSite returns an empty bucket: in SeaweedFS if that is installed, and otherwise a directory.
func newSite(t *testing.T) *site {
	processtest.Programs(t)
	if !s3test.Available() {
		return directorySite(t, t.TempDir())
	}
	server := s3test.Start(t)
	s := &site{t: t, remote: server.Config("drill")}
	for _, setting := range server.Settings("drill") {
		s.flags = append(s.flags, "--set", setting)
	}
	return s
}

func directorySite(t *testing.T, dir string) *site {
	return &site{t: t, remote: core.RemoteConfig{URL: dir}, flags: []string{"--set", "remote.url=" + dir}}
}

// try runs one of PulseMQ's programs. The error includes what it wrote to standard error.
func (s *site) try(input, program string, arguments ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), commandWait)
	defer cancel()
	var stderr strings.Builder
	c := exec.CommandContext(ctx, filepath.Join(processtest.Programs(s.t), program), arguments...)
	c.Env, c.Stdin, c.Stderr = process.Environment(), strings.NewReader(input), &stderr
	out, err := c.Output()
	if err != nil {
		err = errors.Join(err, errors.New(stderr.String()))
	}
	return string(out), err
}

func (s *site) tryCtl(command string, lines ...string) (string, error) {
	return s.try(strings.Join(lines, "\n"), "pulsectl", slices.Concat(
		[]string{"--brokers", s.brokers, "--timeout", commandWait.String()}, s.login, strings.Fields(command))...)
}

// ctl runs pulsectl with lines as its input, and returns its output.
func (s *site) ctl(command string, lines ...string) string {
	s.t.Helper()
	out, err := s.tryCtl(command, lines...)
	if err != nil {
		s.t.Fatalf("pulsectl %s: %v\n%s", command, err, out)
	}
	return out
}

// wantOutput checks the words that a pulsectl command prints, in any order.
func (s *site) wantOutput(command string, want ...string) {
	s.t.Helper()
	if got := slices.Sorted(strings.FieldsSeq(s.ctl(command))); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Fatalf("pulsectl %s prints %q, want %q", command, got, want)
	}
}

// awaitOutput repeats a pulsectl command until it succeeds and prints each of some texts.
func (s *site) awaitOutput(command string, want ...string) {
	s.t.Helper()
	s.await(func() error {
		out, err := s.tryCtl(command)
		if err != nil || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
			return fmt.Errorf("pulsectl %s doesn't print %q (error: %v):\n%s", command, want, err, out)
		}
		return nil
	})
}

// offline runs a pulsemq remote command, and decodes its JSON output.
func (s *site) offline(report any, arguments ...string) {
	s.t.Helper()
	out, err := s.try("", "pulsemq", slices.Concat([]string{"remote"}, arguments, []string{"-o", "json"},
		process.Small, s.flags)...)
	if err == nil {
		err = json.Unmarshal([]byte(out), report)
	}
	if err != nil {
		s.t.Fatalf("pulsemq remote %v: %v", arguments, err)
	}
}

// clusters returns the IDs that pulsemq remote list shows.
func (s *site) clusters(arguments ...string) (ids []string) {
	s.t.Helper()
	var list struct{ Clusters []struct{ ID string } }
	s.offline(&list, append([]string{"list"}, arguments...)...)
	for _, c := range list.Clusters {
		ids = append(ids, c.ID)
	}
	return ids
}

// restore restores a cluster into a data directory, and returns the new cluster's ID.
func (s *site) restore(id, dir string) string {
	s.t.Helper()
	var report struct {
		NewCluster string `json:"new_cluster"`
	}
	s.offline(&report, "restore", id, "--data-dir", dir, "--execute")
	return report.NewCluster
}

// startBroker starts a single broker, which pulsectl then connects to.
func (s *site) startBroker(dir string) *process.Process {
	s.t.Helper()
	p, err := process.Start(processtest.Broker(s.t), dir+".log", slices.Concat([]string{"--data-dir", dir,
		"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--set", "kafka.port=off"}, process.Small, s.flags)...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		if p.Destroy(); s.t.Failed() {
			s.t.Log(p.Said())
		}
	})
	s.brokers = p.Address
	return p
}

// newCluster lays out three nodes, which pulsectl then connects to.
func (s *site) newCluster(arguments ...string) *process.Cluster {
	s.t.Helper()
	c, err := process.NewCluster(processtest.Broker(s.t), s.t.TempDir(), 3, slices.Concat(process.Small, s.flags, arguments)...)
	s.must(err)
	s.t.Cleanup(func() {
		if c.Destroy(); s.t.Failed() {
			s.t.Log(c.Said())
		}
	})
	s.brokers = c.Brokers()
	return c
}

// keys lists the keys with a prefix, including their sizes and times.
func (s *site) keys(prefix string) []core.BucketKey {
	s.t.Helper()
	store, err := bucket.Open(&core.Config{Remote: s.remote})
	s.must(err)
	op := &core.BucketOp{Kind: core.BucketList, Key: prefix}
	if store.Do(s.t.Context(), op); op.Err != nil || op.More {
		s.t.Fatalf("listing %s returns %d keys and the error %v", prefix, len(op.Keys), op.Err)
	}
	return op.Keys
}

// await waits until a condition returns no error.
func (s *site) await(condition func() error) {
	s.t.Helper()
	deadline := time.Now().Add(commandWait)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) {
			s.t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
