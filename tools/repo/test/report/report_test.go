package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sampleEvents returns the output of go test -json for packages that end in every possible way.
func sampleEvents(t *testing.T) []byte {
	const header = "package p\nimport \"testing\"\n"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":           "module box\ngo 1.24\n",
		"empty/p.go":       "package p\n",
		"broken/p_test.go": header + `func TestBroken(t *testing.T) { missing() }`,
		"good/p_test.go": header + `
			func TestPass(t *testing.T) { println("noise") }
			func TestSkipsForAnExpectedReason(t *testing.T) { defer t.Log("noise"); t.Skip("too slow today") }
			func TestOther(t *testing.T) { t.Run("sub", func(t *testing.T) { t.Parallel(); t.Skip("needs root") }) }
			func TestSilent(t *testing.T) { t.SkipNow() }`,
		"bad/p_test.go": header + `
			func TestPass(t *testing.T) { t.Logf("%s%9000s\nnoise", "noise", "noise"); println("race report") }
			func TestFail(t *testing.T) { t.Error("wrong sum") }
			func TestCrash(t *testing.T) { t.Log("last words"); go func() { panic("boom") }(); select {} }`,
	} {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	events, err := exec.Command("go", "test", "-C", dir, "-json", "-vet=off", "./...").CombinedOutput()
	if err == nil {
		t.Fatalf("the sample tests passed:\n%s", events)
	}
	return events
}

func TestReportShowsOnlyFailuresAndUnexpectedSkips(t *testing.T) {
	events := sampleEvents(t)
	expected := expectedSkips("# comment\n[short race]\ntoo slow\n\n[long]\nneeds root\n", "race")
	var out strings.Builder
	if err := run(&report{out: &out, expected: expected}, bytes.NewReader(events), true); !errors.Is(err, errUnexpectedSkips) {
		t.Errorf("got %v, want %v", err, errUnexpectedSkips)
	}
	for _, want := range []string{
		`ok  \tbox/good\t`, `\?   \tbox/empty\t`, `FAIL\tbox/bad\t`, `FAIL\tbox/broken \[build failed\]`, `FAIL$`,
		`.*undefined: missing`, `--- FAIL: TestFail .*\n.*wrong sum`, `race report`, `panic: boom`, `.*last words`,
		`--- SKIP: TestOther/sub in box/good\n.*needs root`, `--- SKIP: TestSilent `,
	} {
		if !regexp.MustCompile("(?m)^" + want).MatchString(out.String()) {
			t.Errorf("no line matches %s:\n%s", want, &out)
		}
	}
	if found := regexp.MustCompile("noise|TestPass|TestSkipsForAnExpectedReason|=== ").FindString(out.String()); found != "" {
		t.Errorf("the report contains %q:\n%s", found, &out)
	}

	out.Reset()
	err := run(&report{out: &out, expected: expected, verbose: true}, bytes.NewReader(events), false)
	if text := out.String(); err != nil || !strings.Contains(text, "noise") || strings.Count(text, "wrong sum") != 1 {
		t.Errorf("a verbose report outside CI returned %v, want no error and all output once:\n%s", err, text)
	}
}
