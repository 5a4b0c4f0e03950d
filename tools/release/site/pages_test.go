package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func repositoryWith(guide string) fstest.MapFS {
	repository := fstest.MapFS{}
	for name, text := range map[string]string{
		frontPage:            "# PulseMQ\n",
		indexPage:            "## Use\n\n- [Guide](guide.md) and [decisions](adr/README.md)\n",
		"docs/guide.md":      guide,
		"docs/unlisted.md":   "",
		"docs/chart.svg":     "<svg/>",
		"docs/adr/README.md": "",
		"docs/adr/0001.md":   "# 1. First\n",
		"main.go":            "",
	} {
		repository[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return repository
}

func TestBookFollowsTheIndexAndLinksToTheSource(t *testing.T) {
	const unchanged = "[why](adr/0001.md#context) ![chart](chart.svg) `f[T](x)`\n```go\ng[T](y)\n```\n"
	files, err := prepare(repositoryWith(unchanged+"[`main`](../main.go#L1)"), "https://source.test")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"SUMMARY.md":     "# Use\n\n- [Guide](docs/guide.md)\n- [Decisions](docs/adr/README.md)\n  - [1. First](docs/adr/0001.md)\n",
		"docs/guide.md":  unchanged + "[`main`](https://source.test/main.go#L1)",
		"docs/chart.svg": "<svg/>",
	} {
		if got := string(files[name]); !strings.HasSuffix(got, want) {
			t.Errorf("%s is %q, want it to end with %q", name, got, want)
		}
	}
}

func TestBrokenLinksFailTheBuild(t *testing.T) {
	for _, guide := range []string{"[a](missing.md)", "[a](unlisted.md)", "![a](missing.png)", "[a](../missing.go)"} {
		if _, err := prepare(repositoryWith(guide), ""); err == nil {
			t.Errorf("%s was accepted", guide)
		}
	}
}
