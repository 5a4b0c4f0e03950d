package core

import (
	"fmt"
	"strconv"
	"strings"
)

// ConfigError is one error in the settings from an operator or a client. Errors are collected and
// reported together, so that they can all be fixed at once.
type ConfigError struct {
	Key     string // the key, as given
	Value   string // the value, as given; empty when the key itself is wrong
	Source  string // where it came from: a file and line, a variable, a flag; may be empty
	Problem string // what is wrong, what is allowed, and what to do
}

// Error returns a single line. The key and value are quoted and truncated, so that no input can
// break or flood a log line.
func (f ConfigError) Error() string {
	text := Quote(f.Key)
	if f.Value != "" {
		text += " = " + Quote(f.Value)
	}
	if f.Source != "" {
		text += " (" + f.Source + ")"
	}
	return text + ": " + f.Problem
}

// ConfigErrors is a list of ConfigError values, printed one per line.
type ConfigErrors []ConfigError

// Error joins the errors with line breaks.
func (fs ConfigErrors) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// require returns "" if a setting is valid, and otherwise the formatted problem.
func require(valid bool, format string, args ...any) (problem string) {
	if valid {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

// quoteBytesMax limits how much untrusted text an error includes.
const quoteBytesMax = 64

// Quote returns untrusted text as a Go string literal, escaping unprintable characters and
// truncating long text.
func Quote(text string) string {
	if len(text) <= quoteBytesMax {
		return fmt.Sprintf("%+q", text)
	}
	return fmt.Sprintf("%+q... (%d bytes)", text[:quoteBytesMax], len(text))
}

// Nearest returns the name closest to the one given, for "did you mean", or ""
// when none is close enough to be what was meant.
func Nearest(given string, names []string) string {
	if len(given) > 2*quoteBytesMax {
		return ""
	}
	best, bestDistance := "", 1+max(2, len(given)/3)
	for _, name := range names {
		if d := editDistance(given, name); d < bestDistance {
			best, bestDistance = name, d
		}
	}
	return best
}

// sameWords returns the known names, quoted, that contain all words of the given name in order,
// such as storage.data-dir for storage.dir. It keeps only the matches with the fewest words. It
// returns nil if the name is a whole section, or if there are too many matches to be useful.
func sameWords(given string, names []string) []string {
	const tooMany = 4
	words := func(name string) []string {
		return strings.FieldsFunc(name, func(r rune) bool {
			return r == '.' || r == '-' || r == '_'
		})
	}
	wanted := words(given)
	if len(given) > 2*quoteBytesMax || len(wanted) == 0 {
		return nil
	}
	var found []string
	fewest, inSection := 0, 0
	for _, name := range names {
		if strings.HasPrefix(name, given+".") {
			inSection++
		}
		has, next := words(name), 0
		for _, word := range has {
			if next < len(wanted) && word == wanted[next] {
				next++
			}
		}
		if next < len(wanted) || len(found) > 0 && len(has) > fewest {
			continue
		}
		if len(has) < fewest {
			found = nil
		}
		found, fewest = append(found, strconv.Quote(name)), len(has)
	}
	if max(len(found), inSection) >= tooMany {
		return nil
	}
	return found
}

// editDistance counts the insertions, deletions, replacements and swaps of
// adjacent bytes that turn a into b (optimal string alignment).
func editDistance(a, b string) int {
	before, last, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			replace := last[j-1]
			if a[i-1] != b[j-1] {
				replace++
			}
			row[j] = min(replace, last[j]+1, row[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last, row = last, row, before
	}
	return last[len(b)]
}
