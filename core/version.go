package core

import (
	"runtime/debug"
	"strings"
)

// Release is the version under development. docs/compatibility.md explains its parts. It must match
// the tag vX.Y.Z at release, and is then raised to the next version.
const Release = "0.10.0"

// Version identifies the build. It is the build's tag, or the upcoming release followed by the
// revision, such as 0.5.0-dev+0123456789ab. `make build` sets it if there is a tag. Otherwise it
// comes from Go's build information.
var Version string

func init() {
	if Version == "" {
		info, _ := debug.ReadBuildInfo()
		Version = versionOf(info)
	}
}

// versionOf returns the version of a program's main module, or of the checkout that it was built
// from. Test binaries have neither.
func versionOf(info *debug.BuildInfo) string {
	if info == nil {
		return Release + "-dev"
	}
	revision, dirty := "", ""
	switch version := info.Main.Version; {
	case strings.HasPrefix(version, "v0.0.0-"): // Go's pseudo-version if there is no earlier tag
		revision = version[strings.LastIndexByte(version, '-')+1:]
	case version != "" && version != "(devel)":
		return version
	}
	for _, setting := range info.Settings {
		switch {
		case setting.Key == "vcs.revision":
			revision = setting.Value[:min(len(setting.Value), revisionLength)]
		case setting.Key == "vcs.modified" && setting.Value == "true":
			dirty = ".dirty"
		}
	}
	if revision == "" {
		return Release + "-dev"
	}
	return Release + "-dev+" + revision + dirty
}

// revisionLength is the length of an abbreviated revision, as in Go's pseudo-versions.
const revisionLength = 12
