package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

var lineEdit = regexp.MustCompile(`^ +([1-9]\d*) (.+?) => (.+)$`)

// applyDifferences edits a release's tests as its list of accepted differences says. The package comment
// describes the list.
func applyDifferences(tree, list string) error {
	list = strings.ReplaceAll(list, "{newest level}", fmt.Sprintf("%d", core.LevelNewest))
	files := map[string][]string{}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(list), "\n\n") {
		if !strings.HasPrefix(paragraph, "# ") {
			return fmt.Errorf("this difference must begin with a comment that gives its reason:\n%s", paragraph)
		}
		var name string
		for line := range strings.SplitSeq(paragraph, "\n") {
			if edit := lineEdit.FindStringSubmatch(line); edit != nil {
				if err := editLine(files[name], must(strconv.Atoi(edit[1])), edit[2], edit[3]); err != nil {
					return fmt.Errorf("%s:%s: %w", name, edit[1], err)
				}
			} else if !strings.HasPrefix(line, "#") {
				if name = line; files[name] == nil {
					files[name] = strings.Split(string(must(os.ReadFile(filepath.Join(tree, name)))), "\n")
				}
			}
		}
	}
	for name, lines := range files {
		if err := os.WriteFile(filepath.Join(tree, name), []byte(strings.Join(lines, "\n")), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func editLine(lines []string, number int, from, to string) (err error) {
	if number > len(lines) {
		return errors.New("there is no such line")
	}
	lines[number-1], err = replaceOnce(lines[number-1], from, strings.ReplaceAll(to, " ;; ", "\n"))
	return err
}

func replaceOnce(text, from, to string) (string, error) {
	if count := strings.Count(text, from); count != 1 {
		return "", fmt.Errorf("%q occurs %d times, want once", from, count)
	}
	return strings.Replace(text, from, to, 1), nil
}

func TestADifferenceNeedsAReasonAndAMatch(t *testing.T) {
	for list, want := range map[string]string{
		"# Why.\nscript\n  1 one => a ;; b\n  2 two => c": "a\nb\nc",
		"script\n  1 one => a":                            "gives its reason",
		"# Why.\nscript\n  2 one => a":                    "occurs 0 times",
		"# Why.\nscript\n  3 one => a":                    "no such line",
	} {
		tree := t.TempDir()
		must(0, os.WriteFile(tree+"/script", []byte("one\ntwo"), 0o600))
		err := applyDifferences(tree, list)
		if got := fmt.Sprint(err, string(must(os.ReadFile(tree+"/script")))); !strings.Contains(got, want) {
			t.Errorf("%q gives %q, want %q", list, got, want)
		}
	}
}
