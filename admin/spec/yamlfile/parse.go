package yamlfile

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// parse returns the root of a file's only document. It ignores empty documents.
func parse(data []byte) (*yaml.Node, *Error) {
	lines := strings.Split(Text(data), "\n")
	for i, line := range lines {
		if !utf8.ValidString(line) || strings.ContainsFunc(line, isForbidden) {
			return nil, &Error{i + 1, "the line has a control character or is not UTF-8; save the file as UTF-8"}
		}
	}
	documents, err := parseLines(lines)
	switch {
	case err != nil:
		return nil, explainSyntax(lines, err)
	case len(documents) == 0:
		return nil, &Error{0, "the file is empty"}
	case len(documents) > 1:
		return nil, &Error{documents[1].Line, "a second document starts here; remove the --- before it, and merge the two"}
	}
	return documents[0], nil
}

func isForbidden(r rune) bool { return unicode.IsControl(r) && r != '\t' }

func parseLines(lines []string) (documents []*yaml.Node, _ error) {
	for in := yaml.NewDecoder(strings.NewReader(strings.Join(lines, "\n"))); ; {
		var document yaml.Node
		if err := in.Decode(&document); err == io.EOF {
			return documents, nil
		} else if err != nil {
			return nil, err
		}
		if root := document.Content[0]; root.ShortTag() != "!!null" {
			documents = append(documents, root)
		}
	}
}

var (
	libraryPrefix = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)
	tabIndent     = regexp.MustCompile(`^ *\t`)
	needsQuotes   = regexp.MustCompile(`(:|-) +[*@%]`)
)

// explainSyntax finds the line of a syntax error. The library reports no line for some errors, and the
// start of the enclosing block for others. The faulty line is the first that causes the same error.
func explainSyntax(lines []string, err error) *Error {
	first, last := 1, len(lines)
	if match := libraryPrefix.FindStringSubmatch(err.Error()); match != nil && match[1] != "" {
		first, _ = strconv.Atoi(match[1])
		first = min(first, last)
	}
	for first < last {
		middle := (first + last) / 2
		if _, shorter := parseLines(lines[:middle]); shorter != nil && shorter.Error() == err.Error() {
			last = middle
		} else {
			first = middle + 1
		}
	}
	text := "invalid YAML: " + libraryPrefix.ReplaceAllString(err.Error(), "")
	switch line := lines[last-1]; {
	case tabIndent.MatchString(line):
		text += "; indent with spaces instead of tabs"
	case strings.Contains(line+lines[max(last-2, 0)], "\u00a0"):
		text += "; replace the no-break space on this line or the one before with a space"
	case needsQuotes.MatchString(line):
		text += "; put a value that starts with *, @ or % in quotes"
	}
	return &Error{last, text}
}
