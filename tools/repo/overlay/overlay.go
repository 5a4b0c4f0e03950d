// Package overlay takes rules out of the broker for one build, without touching the source. A rule
// is known by its text alone, which stands once in the source: it may move to another file or
// directory, and is missed when it is gone.
package overlay

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Edit changes a text that the source holds exactly once. Where Find has white space the source may
// have any other: lines are broken anew when names change.
type Edit struct{ Find, Put string }

func (e *Edit) pattern() *regexp.Regexp {
	var b strings.Builder
	for _, part := range space.FindAllStringSubmatch(strings.TrimSpace(e.Find), -1) {
		b.WriteString(regexp.QuoteMeta(part[1]))
		if part[2] != "" {
			b.WriteString(`\s+`)
		}
	}
	return regexp.MustCompile(b.String())
}

// mayBeIn reports whether text has every word of Find, which is much faster than the pattern.
func (e *Edit) mayBeIn(text []byte) bool {
	for word := range strings.FieldsSeq(e.Find) {
		if !bytes.Contains(text, []byte(word)) {
			return false
		}
	}
	return true
}

// space cuts a text into words, each with the white space behind it.
var space = regexp.MustCompile(`(\S*)(\s*)`)

// Root is the directory of the broker's module, wherever this runs in it.
func Root(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}",
		"github.com/pulsemq/pulsemq").Output()
	if err != nil {
		return "", fmt.Errorf("run this inside the repository: %w", err)
	}
	return filepath.EvalSymlinks(strings.TrimSpace(string(out)))
}

// Source holds the content of Go files by their names.
type Source map[string][]byte

// Read reads the Go files of the broker and its clients. It skips tests and tools, which quote
// parts of those files.
func Read(root string) (Source, error) {
	source := Source{}
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != root &&
			(strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata" ||
				name == filepath.Join(root, "tools")):
			return filepath.SkipDir
		case !entry.IsDir() && strings.HasSuffix(name, ".go") &&
			!strings.HasSuffix(name, "_test.go"):
			source[name], err = os.ReadFile(name)
		}
		return err
	})
	return source, err
}

// Apply returns the files that the edits change, with their new content.
func (source Source) Apply(edits []Edit) (Source, error) {
	changed := Source{}
	for _, e := range edits {
		var in []string
		text := e.pattern()
		for _, name := range slices.Sorted(maps.Keys(source)) {
			if !e.mayBeIn(source[name]) {
				continue
			}
			for range text.FindAllIndex(source[name], -1) {
				in = append(in, name)
			}
		}
		switch {
		case e.Find == e.Put:
			return nil, fmt.Errorf("the edit changes nothing:\n%s", e.Find)
		case len(in) != 1:
			return nil, fmt.Errorf("the text stands %d times in the source %q, it must stand there once; the source has changed, so find the rule again:\n%s",
				len(in), in, e.Find)
		case changed[in[0]] == nil:
			changed[in[0]] = source[in[0]]
		}
		at := text.FindIndex(changed[in[0]])
		if at == nil {
			return nil, fmt.Errorf("another edit has changed the text in %s:\n%s", in[0], e.Find)
		}
		changed[in[0]] = slices.Concat(changed[in[0]][:at[0]], []byte(e.Put),
			changed[in[0]][at[1]:])
	}
	return changed, nil
}

// Write writes the changed files into a directory, and what -overlay of the go command takes; it
// returns the latter's name.
func Write(root, dir string, edits []Edit) (string, error) {
	source, err := Read(root)
	if err != nil {
		return "", err
	}
	changed, err := source.Apply(edits)
	if err != nil {
		return "", err
	}
	return changed.Write(dir)
}

// Write writes the files into a directory, and returns the name of the file that the go command's
// -overlay flag takes.
func (source Source) Write(dir string) (string, error) {
	replace := map[string]string{}
	for name, text := range source {
		to := filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(to, text, 0o600); err != nil {
			return "", err
		}
		replace[name] = to
	}
	b, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, b, 0o600)
}
