package upgrade

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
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

// eachRelease runs a subtest for each earlier release.
func eachRelease(t *testing.T, test func(t *testing.T, old, current release)) {
	for _, s := range sources(t) {
		t.Run(s.version, func(t *testing.T) {
			t.Parallel()
			test(t, s.build(t), release{processtest.Programs(t), core.LevelNewest})
		})
	}
}

// build compiles the release's programs. They never change, so later runs reuse them.
func (s source) build(t *testing.T) release {
	dir, err := process.Release(s.commit)
	processtest.Must(t, err)
	return release{dir, s.level}
}
