package yamlfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/textfile"
)

// These limit a file before it is parsed, because the parser needs several hundred bytes for each value.
const (
	BytesMax = 32 << 20
	itemsMax = 1_000_000
)

// Read reads a file, and fails if it is too large to parse.
func Read(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, BytesMax+1))
	if len(data) > BytesMax {
		return nil, fmt.Errorf("the file is larger than %d MiB: split it into several files", BytesMax>>20)
	}
	if countItems(plainText(data)) > itemsMax {
		return nil, fmt.Errorf("the file has more than %d lines and list items: split it into several files", itemsMax)
	}
	return data, err
}

// countItems counts the places where an entry of a list or a mapping can start, even those inside quotes.
func countItems(text string) (count int) {
	for _, start := range []string{"\n", "\u0085", "\u2028", "\u2029", ",", "[", "{", "- ", "? "} {
		count += strings.Count(text, start)
	}
	return count
}

var (
	lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	// version12 matches the directive only at the start of a file, where it can't be part of a value.
	version12 = regexp.MustCompile(`\A((?:[ \t]*(?:#.*)?\n)*%YAML[ \t]+1\.)2\b`)
	// jsonEscape matches a surrogate pair, or else the first two characters of another escape.
	jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\.`)
)

// Text returns a file as UTF-8 with \n at the end of each line, and respells what the YAML library
// rejects although it is valid. Every value stays on its line.
func Text(data []byte) string {
	text := plainText(data)
	if json.Valid([]byte(text)) { // in JSON, every backslash starts an escape
		return jsonEscape.ReplaceAllStringFunc(text, respellEscape)
	}
	// A field's type decides what its scalar means, so the two versions of YAML read the same.
	return version12.ReplaceAllString(text, "${1}1")
}

func plainText(data []byte) string {
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(data)))
	core.Assert(err == nil, "decoding bytes in memory can't fail")
	return lineEnds.Replace(string(text))
}

func respellEscape(escape string) string {
	var char string
	if len(escape) == 2 && escape != `\/` || json.Unmarshal([]byte(`"`+escape+`"`), &char) != nil {
		return escape
	}
	return fmt.Sprintf(`\U%08X`, []rune(char)[0])
}
