package core

import (
	"runtime/debug"
	"strings"
)

// Release is the version that the repository works towards; docs/compatibility.md says what its
// parts mean. A tag vX.Y.Z names the same, and then the next one stands here.
const Release = "0.3.0"

// Version names the build: the tag that it was made from, or the release that it will become with
// the revision behind it, such as 0.3.0-dev+0123456789ab. `make build` sets it where there is a
// tag; otherwise Go knows the module or the checkout that a program comes from.
var Version string

func init() {
	if Version != "" {
		return
	}
	info, _ := debug.ReadBuildInfo()
	Version = versionOf(info)
}

// versionOf is the version of a program's main module, or of the checkout that it was built from.
// Nothing is known of a test.
func versionOf(info *debug.BuildInfo) string {
	if info == nil {
		return Release + "-dev"
	}
	revision, dirty := "", ""
	switch version := info.Main.Version; {
	case strings.HasPrefix(version, "v0.0.0-"): // what Go calls a commit without a tag before it
		revision = version[strings.LastIndexByte(version, '-')+1:]
	case version != "" && version != "(devel)":
		return version
	}
	for _, setting := range info.Settings {
		switch {
		case setting.Key == "vcs.revision":
			revision = setting.Value[:min(len(setting.Value), revisionLetters)]
		case setting.Key == "vcs.modified" && setting.Value == "true":
			dirty = ".dirty"
		}
	}
	if revision == "" {
		return Release + "-dev"
	}
	return Release + "-dev+" + revision + dirty
}

// revisionLetters are as many of a revision as Go itself shows.
const revisionLetters = 12
