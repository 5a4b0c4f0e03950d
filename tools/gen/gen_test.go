package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// What is in the repository is what the schema makes. Run go run ./tools/gen when it is not.
func TestGeneratedFilesAreFresh(t *testing.T) {
	if err := run("../..", true); err != nil {
		t.Fatal(err)
	}
}

// copySources puts what the generator reads into a directory of its own.
func copySources(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	for _, dir := range []string{"proto/schema", "proto/testdata/vectors", "cluster/link"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, dir)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.CopyFS(filepath.Join(root, dir),
			os.DirFS(filepath.Join("../..", dir))); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func edit(t *testing.T, path, old, new string) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(data), old) {
		t.Fatalf("%s does not contain %q", path, old)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(string(data), old, new, 1)),
		0o644); err != nil {
		t.Fatal(err)
	}
}

// A check finds each way in which files go stale, and writing heals it.
func TestCheckFindsStaleFiles(t *testing.T) {
	root := copySources(t)
	if err := run(root, true); err == nil || !strings.Contains(err.Error(), "is missing") {
		t.Fatalf("nothing generated yet: %v", err)
	}
	fresh := func() {
		t.Helper()
		if err := run(root, false); err != nil {
			t.Fatal(err)
		}
		if err := run(root, true); err != nil {
			t.Fatal(err)
		}
	}
	fresh()

	edit(t, filepath.Join(root, "proto/fetch_gen.go"), "MaxRecords", "MaxRecord")
	if err := run(root, true); err == nil ||
		!strings.Contains(err.Error(), "proto/fetch_gen.go is stale") {
		t.Errorf("an edited file: %v", err)
	}
	fresh()

	edit(t, filepath.Join(root, "proto/schema/fetch.yaml"), "First offset to read",
		"Where to start")
	if err := run(root, true); err == nil || !strings.Contains(err.Error(), "stale") {
		t.Errorf("an edited definition: %v", err)
	}
	fresh()

	orphan := filepath.Join(root, "proto/gone_gen.go")
	if err := os.WriteFile(orphan, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := run(root, true); err == nil || !strings.Contains(err.Error(), "proto/gone_gen.go") {
		t.Errorf("an orphan: %v", err)
	}
	fresh()
	if _, err := os.Stat(orphan); !os.IsNotExist(err) {
		t.Errorf("the orphan is still there: %v", err)
	}
}

// A mistake in a definition is found by name before anything is written.
func TestSchemaMistakes(t *testing.T) {
	for _, c := range []struct{ name, file, old, new, want string }{
		{"unknown key", "ping.yaml", "answered: true", "answerd: true", "answerd"},
		{"unknown type", "ping.yaml", "type: u64", "type: u65", `no type "u65"`},
		{"number used twice", "ping.yaml", "number: 2", "number: 3", "same number 3"},
		{"number too large", "ping.yaml", "number: 2", "number: 128", "7 bits"},
		{"version 0", "ping.yaml", "version: 1", "version: 0", "version 0"},
		{"field without doc", "ping.yaml", ", doc: 'The number from the request.'", "",
			"needs a doc"},
		{"field twice", "credit.yaml", "name: bytes", "name: subscription", "there twice"},
		{"tags that fall", "shared.yaml", "tag: 1,", "tag: 0,", "tags must rise"},
		{"tag too large", "shared.yaml", "tag: 1,", "tag: 127,", "from 0 to 126"},
		{"no tag", "hello.yaml", "tag: 0, ", "", "have a tag"},
		{"structure twice", "shared.yaml", "- name: truncation", "- name: leader_hint",
			"defined twice"},
		{"error number twice", "errors.yaml", "number: 31,", "number: 30,", "same number 30"},
		{"reserved error number", "errors.yaml", "number: 31,", "number: 7,", "same number 7"},
		{"unknown detail", "errors.yaml", "details: [leader]", "details: [lead]",
			`no detail "lead"`},
		{"unknown error", "fetch.yaml", "CORRUPT_RECORD", "CORRUPT_RECORDS",
			"no error CORRUPT_RECORDS"},
		{"command without messages", "auth.yaml", "answered: true\n", "reserved: true\n",
			"has messages or is reserved"},
		{"command without rights", "access.yaml", "  - {command: FETCH, topic: consume}\n", "",
			"FETCH has no row"},
		{"wide enum", "produce.yaml", "type: u8\n    doc: The", "type: u16\n    doc: The",
			"only u8"},
		{"a code no command is refused with", "behaviour.yaml", "codes: [LOG_TRUNCATED]",
			"codes: [TOPIC_EXISTS]", "code TOPIC_EXISTS"},
		{"a code with two rules", "behaviour.yaml", "codes: [LOG_TRUNCATED]",
			"codes: [CORRUPT_RECORD]", "one rule names it"},
		{"an action that nothing explains", "behaviour.yaml", "final: stop", "final: give up",
			`what "give up" is`},
		{"a command without a broker", "behaviour.yaml", "[LIST_GROUPS]", "[]", "LIST_GROUPS"},
	} {
		root := copySources(t)
		edit(t, filepath.Join(root, "proto/schema", c.file), c.old, c.new)
		err := run(root, false)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
		if found, _ := filepath.Glob(filepath.Join(root, "proto/*_gen.go")); len(found) > 0 {
			t.Errorf("%s: wrote %v", c.name, found)
		}
	}
}

// pingV2 is a second layout of a command, with what the documents show of it.
var pingV2 = map[string]string{
	"schema/ping_v2.yaml": `command: PING
number: 2
version: 2
answered: true
doc: Asks in another way.
request:
  doc: Asks.
  fields:
    - {name: opaque, type: u32, doc: 'Any number.'}
response:
  doc: Answers.
  fields:
    - {name: opaque, type: u32, doc: 'The number of the request.'}
`,
	"testdata/vectors/ping_v2.json": `{"frames": [{"name": "ping request 2", "message": "ping_request_v2",
	"request_id": "1", "version": 2, "fields": {"opaque": 7}, "frame": "0000000f0202000000000000000100000007` + "00" + `"}]}`,
}

// Two versions of a command live side by side: the first keeps its names, the second has names of
// its own, and a client says that it speaks both.
func TestTwoVersionsOfACommand(t *testing.T) {
	root := copySources(t)
	for name, text := range pingV2 {
		if err := os.WriteFile(filepath.Join(root, "proto", name), []byte(text),
			0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := run(root, false); err != nil {
		t.Fatal(err)
	}
	for path, wants := range map[string][]string{
		"proto/commands_gen.go": {`Name: "PING", VersionMin: 1, VersionMax: 2`,
			"case *PingRequestV2:\n\t\treturn 2"},
		"docs/protocol/ping_v2.md":     {"# PING, version 2", "Ping request 2"},
		pythonDir + "ping_v2.py":       {"class PingRequestV2(Message)", "VERSION = 2"},
		pythonDir + "tables.py":        {"(2, 1, 2)", `"ping_request_v2": PingRequestV2`},
		typescriptDir + "ping-v2.ts":   {"interface PingRequestV2"},
		typescriptDir + "tables.ts":    {"number: 2, versionMin: 1, versionMax: 2"},
		javaDir + "PingRequestV2.java": {"record PingRequestV2("},
		javaDir + "Command.java":       {"PING(2, 1, 2, true)"},
		rustDir + "ping_v2.rs":         {"const VERSION: u8 = 2"},
		csharpDir + "PingRequestV2.cs": {"Version => 2"},
		"proto/ping_gen.go":            {"type PingRequest struct"},
		pythonDir + "ping.py":          {"class PingRequest(Message)"},
		csharpDir + "PingRequest.cs":   {"Version => 1"},
		javaDir + "PingRequest.java":   {"record PingRequest("},
	} {
		data, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			t.Error(err)
		}
		for _, want := range wants {
			if !strings.Contains(string(data), want) {
				t.Errorf("%s does not have %q", path, want)
			}
		}
	}
}

// Each message of each command has an example on the command's page.
func TestEveryMessageHasAnExample(t *testing.T) {
	s, err := loadSchema("../../proto/schema")
	if err != nil {
		t.Fatal(err)
	}
	vectors, err := loadVectors("../../proto/testdata/vectors")
	if err != nil {
		t.Fatal(err)
	}
	d := &docs{s: s, vectors: vectors}
	for _, c := range s.commands {
		page, err := d.command(c)
		if err != nil {
			t.Fatal(err)
		}
		shown := map[string]bool{}
		for _, v := range vectors.frames[c.file] {
			if text, _ := annotateFrame(s, v); strings.Contains(string(page), text) {
				shown[v.Message] = true
			}
		}
		if len(shown) != len(c.messages()) {
			t.Errorf("%s has %d messages, but examples of %v", c.Name, len(c.messages()), shown)
		}
	}
}

// The documents name their links rightly: every link between pages leads to a page and, with #, to
// a heading of it.
func TestDocLinks(t *testing.T) {
	s, err := loadSchema("../../proto/schema")
	if err != nil {
		t.Fatal(err)
	}
	files, err := docsBackend{}.files(s, "../..")
	if err != nil {
		t.Fatal(err)
	}
	headings := map[string]map[string]bool{}
	for _, f := range files {
		h := map[string]bool{"": true}
		for line := range strings.Lines(string(f.data)) {
			if strings.HasPrefix(line, "#") {
				text := strings.ToLower(strings.TrimSpace(strings.TrimLeft(line, "#")))
				h[strings.ReplaceAll(text, " ", "-")] = true
			}
		}
		headings[filepath.Base(f.path)] = h
	}
	for _, f := range files {
		rest := string(f.data)
		for {
			_, after, ok := strings.Cut(rest, "](")
			if !ok {
				break
			}
			link, tail, _ := strings.Cut(after, ")")
			rest = tail
			page, anchor, _ := strings.Cut(link, "#")
			if page == "" {
				page = filepath.Base(f.path)
			}
			if strings.HasPrefix(page, "../") {
				continue // not generated here; tools/repo/check follows it
			}
			if !headings[page][anchor] {
				t.Errorf("%s: the link %q leads nowhere", f.path, link)
			}
		}
	}
}

// The broker's own times, which behaviour.md tells clients, are those of its configuration.
func TestBrokerTimes(t *testing.T) {
	page, err := os.ReadFile("prose/behaviour.md")
	if err != nil {
		t.Fatal(err)
	}
	config, err := os.ReadFile("../../docs/CONFIG.md")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, " | ")
		if !strings.HasPrefix(line, "| `network.") {
			continue
		}
		found++
		if !strings.Contains(string(config), fmt.Sprintf("\n%s | `%s` |", cells[0], cells[1])) {
			t.Errorf("%s is not %s in docs/CONFIG.md", cells[0], cells[1])
		}
	}
	if found != 3 {
		t.Errorf("the page has %d of the broker's times", found)
	}
}
