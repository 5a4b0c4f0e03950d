package yamlfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf16"
)

// BytesMax limits a file, because parsing takes many times its size in memory.
const BytesMax = 32 << 20

// Read reads a file, and fails as soon as it exceeds BytesMax.
func Read(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, BytesMax+1))
	if len(data) > BytesMax {
		return nil, fmt.Errorf("the file is larger than %d MiB: split it into several files", BytesMax>>20)
	}
	return data, err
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
	text := lineEnds.Replace(strings.TrimPrefix(fromUTF16(data), "\ufeff"))
	if json.Valid([]byte(text)) { // in JSON, every backslash starts an escape
		return jsonEscape.ReplaceAllStringFunc(text, respellEscape)
	}
	// A field's type decides what its scalar means, so the two versions of YAML read the same.
	return version12.ReplaceAllString(text, "${1}1")
}

// fromUTF16 converts data that has the byte order mark of UTF-16.
func fromUTF16(data []byte) string {
	for mark, order := range map[string]binary.ByteOrder{"\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian} {
		if bytes.HasPrefix(data, []byte(mark)) && len(data)%2 == 0 {
			units := make([]uint16, len(data)/2)
			for i := range units {
				units[i] = order.Uint16(data[2*i:])
			}
			return string(utf16.Decode(units))
		}
	}
	return string(data)
}

func respellEscape(escape string) string {
	var char string
	if len(escape) == 2 && escape != `\/` || json.Unmarshal([]byte(`"`+escape+`"`), &char) != nil {
		return escape
	}
	return fmt.Sprintf(`\U%08X`, []rune(char)[0])
}
