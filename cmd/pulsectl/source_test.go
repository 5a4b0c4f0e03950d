package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// readAll are the messages of an input, as KEY=VALUE HEADERS.
func readAll(s source) (all []string, err error) {
	for {
		var m pulsemq.Message
		if err := s.next(&m); err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return all, err
		}
		first, last := s.lines()
		all = append(all, fmt.Sprintf("%d-%d %s=%s %s", first, last, m.Key, m.Value, m.Headers))
	}
}

// However a program saves a text, its messages are the same.
func TestTextEncodings(t *testing.T) {
	sources := map[string]struct {
		text string
		open func(io.Reader) (source, error)
		want string
	}{
		"csv": {"key;value;n\nä;\"1,5\";x\nb;\"two\nlines\";y\nc;3;\n",
			func(r io.Reader) (source, error) {
				return newCSVSource(&produceFlags{input: inputCSV}, r)
			},
			"2-2 ä=1,5 [{n x}]|3-4 b=two\nlines [{n y}]|5-5 c=3 []"},
		"json": {"\n[{\"key\": \"ä\",\n \"value\": \"1\"}, {\"value\": 2}]\n[\n{\"value\": null}]",
			func(r io.Reader) (source, error) {
				return newJSONSource(&produceFlags{input: inputJSON}, r, false), nil
			},
			"2-3 ä=1 []|3-3 =2 []|5-5 = []"},
		"text": {"ä\n\n\nb\n\n", func(r io.Reader) (source, error) {
			return newTextSource(&produceFlags{input: inputText}, r), nil
		},
			"1-1 =ä []|2-2 = []|3-3 = []|4-4 =b []"},
	}
	wide := func(order unicode.Endianness, mark unicode.BOMPolicy) func(string) string {
		return func(text string) string {
			text, err := unicode.UTF16(order, mark).NewEncoder().String(text)
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
	}
	for name, save := range map[string]func(string) string{
		"plain":           func(text string) string { return text },
		"byte order mark": func(text string) string { return markUTF8 + text },
		"Windows": func(text string) string {
			return markUTF8 + strings.ReplaceAll(text, "\n", "\r\n")
		},
		"returns": func(text string) string {
			return strings.ReplaceAll(text, "\n", "\r")
		},
		"UTF-16LE":            wide(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":            wide(unicode.BigEndian, unicode.UseBOM),
		"UTF-16LE, no mark":   wide(unicode.LittleEndian, unicode.IgnoreBOM),
		"a byte at each read": nil,
	} {
		for form, c := range sources {
			var in io.Reader
			if save == nil {
				in = oneByte{strings.NewReader(c.text)}
			} else {
				in = strings.NewReader(save(c.text))
			}
			s, err := c.open(in)
			if err != nil {
				t.Errorf("%s, %s: %v", form, name, err)
				continue
			}
			got, err := readAll(s)
			if text := strings.Join(got, "|"); err != nil || text != c.want {
				t.Errorf("%s, %s: %q (%v), want %q", form, name, text, err, c.want)
			}
		}
	}
}

// oneByte gives one byte at a time, as a person types.
type oneByte struct{ in io.Reader }

func (r oneByte) Read(p []byte) (int, error) { return r.in.Read(p[:min(1, len(p))]) }

// A quote or a bracket that is never closed does not take the whole input into memory.
func TestOneMessageIsBounded(t *testing.T) {
	endless := func(head string) io.Reader {
		return io.MultiReader(strings.NewReader(head), &repeatedByte{left: 1 << 40})
	}
	for name, open := range map[string]func() (source, error){
		"csv": func() (source, error) {
			return newCSVSource(&produceFlags{}, endless("value\nx\n\""))
		},
		"json": func() (source, error) {
			return newJSONSource(&produceFlags{}, endless("{\"value\":\"x\"}\n{\"value\":\""),
				false), nil
		},
		"text": func() (source, error) {
			return newTextSource(&produceFlags{}, endless("x\n")), nil
		},
	} {
		s, err := open()
		if err != nil {
			t.Fatal(err)
		}
		got, err := readAll(s)
		if len(got) != 1 || err == nil || !strings.Contains(err.Error(), "longer than") {
			t.Errorf("%s: %d messages and %v", name, len(got), err)
		}
	}
}

// repeatedByte is an input of one letter without an end, nearly.
type repeatedByte struct{ left int64 }

func (l *repeatedByte) Read(p []byte) (int, error) {
	if l.left -= int64(len(p)); l.left < 0 {
		return 0, io.EOF
	}
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}
