package upgrade

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var releases = flag.String("releases", "", "the file that lists the releases to build")

// source is an earlier release in the repository's history.
type source struct {
	commit, version string
	level           core.Level
}

// release is a build of PulseMQ.
type release struct {
	dir   string     // contains pulsemq and pulsectl
	level core.Level // the newest feature level that it reads
}

// sources returns the earlier releases, oldest first.
func sources(t *testing.T) (all []source) {
	if *releases == "" {
		t.Skip("it needs the repository's history: make upgrade-check")
	}
	for line := range strings.Lines(string(must(os.ReadFile(*releases)))) {
		if line[0] != '#' {
			var s source
			must(fmt.Sscan(line, &s.commit, &s.level, &s.version))
			all = append(all, s)
		}
	}
	return all
}

// eachRelease runs a subtest for each earlier release that has at least a feature level.
func eachRelease(t *testing.T, from core.Level, test func(t *testing.T, old, current release)) {
	for _, s := range sources(t) {
		if s.level < from {
			continue
		}
		t.Run(s.version, func(t *testing.T) {
			t.Parallel()
			test(t, s.build(t), currentRelease(t))
		})
	}
}

// withLevel returns the earlier release that introduced a feature level.
func withLevel(t *testing.T, level core.Level) release {
	all := sources(t)
	i := slices.IndexFunc(all, func(s source) bool { return s.level == level })
	if i < 0 {
		t.Fatalf("no release has level %d", level)
	}
	return all[i].build(t)
}

// previousRelease returns the only release that can run next to this build, and that it can be rolled back to.
func previousRelease(t *testing.T) release { return withLevel(t, core.LevelFloor) }

func currentRelease(t *testing.T) release { return release{processtest.Programs(t), core.LevelNewest} }

// build compiles the release's programs. They never change, so later runs reuse them.
func (s source) build(t *testing.T) release {
	dir, err := process.Release(s.commit)
	processtest.Must(t, err)
	return release{dir, s.level}
}
