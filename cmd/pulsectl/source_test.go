package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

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

// readInput returns the messages of an input in one of produce's formats.
func readInput(form string, in io.Reader) (string, error) {
	s, err := (&produceFlags{input: form}).source(in, false)
	if err != nil {
		return "", err
	}
	all, err := readAll(s)
	return strings.Join(all, "|"), err
}

// However a program saves a text, its messages are the same.
func TestTextEncodings(t *testing.T) {
	inputs := map[string]struct{ text, want string }{
		inputCSV: {"key;value;n\nä;\"1,5\";x\nb;\"two\nlines\";y\nc;3;\n",
			"2-2 ä=1,5 [{n x}]|3-4 b=two\nlines [{n y}]|5-5 c=3 []"},
		inputJSON: {"\n[{\"key\": \"ä\",\n \"value\": \"1\"}, {\"value\": 2}]\n[\n{\"value\": null}]",
			"2-3 ä=1 []|3-3 =2 []|5-5 = []"},
		inputText: {"ä\n\n\nb\n\n", "1-1 =ä []|2-2 = []|3-3 = []|4-4 =b []"},
	}
	wide := func(order unicode.Endianness) func(string) string {
		return func(text string) string {
			text, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
			if err != nil {
				t.Fatal(err)
			}
			return text
		}
	}
	for name, save := range map[string]func(string) string{
		"plain":           func(text string) string { return text },
		"byte order mark": func(text string) string { return "\ufeff" + text },
		"Windows":         func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") },
		"UTF-16LE":        wide(unicode.LittleEndian),
		"UTF-16BE":        wide(unicode.BigEndian),
	} {
		for form, c := range inputs {
			for _, in := range []io.Reader{strings.NewReader(save(c.text)), iotest.OneByteReader(strings.NewReader(save(c.text)))} {
				if got, err := readInput(form, in); err != nil || got != c.want {
					t.Errorf("%s, %s, %T: %q (%v), want %q", form, name, in, got, err, c.want)
				}
			}
		}
	}
}

func TestInvalidInputNamesItsLine(t *testing.T) {
	for _, c := range []struct{ form, text, stored, want string }{
		{inputText, "a\n\n\xe4\n", "1-1 =a []", "line 3: the input is not valid UTF-8"},
		{inputText, "\ufeff\xe4\n", "", "line 1: the input is not valid UTF-8"},
		{inputText, "a\x00\n\x00", "", "iconv -f UTF-16LE -t UTF-8"},                                 // UTF-16 without a mark
		{inputText, "\xff\xfe\x00\x00a\x00\x00\x00", "", "line 1: the input is binary or not UTF-8"}, // UTF-32
		{inputText, "\n\x03abc\x10\r", "", "line 2: the input is binary or not UTF-8"},               // Protobuf
		{inputText, "\ufeffa\n\ufeffb\n", "1-1 =a []", "line 2: the input has a second byte order mark"},
		{inputText, "a\rb\r", "", "line 1: a carriage return is not followed by a newline"},
		{inputCSV, "\ufeffvalue\na\n\xe4\n", "2-2 =a []", "line 3: the input is not valid UTF-8"},
		{inputCSV, "key,value\na,\"12 inch\nb,c\nd,e\n", "", "line 2: the row that starts here has an unclosed"},
		{inputCSV, "sep=,\nkey,value\na,\"12 inch\nb,\"c\"\n", "", "line 3: the row that starts here has an unclosed"},
		{inputCSV, "value,timestamp\na,202701031000\n", "", `line 2: timestamp "202701031000": a Unix time must be`},
		{inputCSV, "value,mq-id\na,b\n", "", "the prefix mq- is reserved"},
		{inputCSV, "value,timestamp\na,1969-07-20\n", "", "can't be before 1970"},
		{inputJSON, `{"value":"a","timestamp":202701031000}`, "", `line 1: timestamp "202701031000": a Unix time must be`},
		{inputDocuments, "\ufeff1\n\"\xe4\"", "1-1 =1 []", "line 2: the input is not valid UTF-8"},
	} {
		got, err := readInput(c.form, strings.NewReader(c.text))
		if got != c.stored || err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: got %q and %v, want %q and %q", c.form, c.text, got, err, c.stored, c.want)
		}
	}
}

func TestCSVRowsMayEndWithACarriageReturn(t *testing.T) {
	got, err := readInput(inputCSV, strings.NewReader("value,key\r\"a\rb\",c\rd,e\r\nf,g\r"))
	if want := "2-2 c=a\rb []|3-3 e=d []|4-4 g=f []"; err != nil || got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

func TestBlankLinesThatAreMeantAreSent(t *testing.T) {
	for _, c := range []struct {
		flags produceFlags
		text  string
		want  int
	}{
		{produceFlags{}, "", 0},
		{produceFlags{}, "\n", 1},
		{produceFlags{}, "\a50%\b\b\b\ufffd\n\n", 1},
		{produceFlags{}, "\r\n\r\n", 2},
		{produceFlags{}, "\na\n\n", 2},
		{produceFlags{nullGiven: true}, "a\n\n", 2},
		{produceFlags{separatorGiven: true, keySeparator: "\x1f"}, "a\x1f\x1b[1mb\tc\n\n", 1},
	} {
		if got, err := readAll(newTextSource(&c.flags, strings.NewReader(c.text))); err != nil || len(got) != c.want {
			t.Errorf("%q: got %q (%v), want %d messages", c.text, got, err, c.want)
		}
	}
}

func TestAnExportKeepsEveryTimestamp(t *testing.T) {
	for _, millis := range []int64{0, 5, 1_700_000_000, 202701031000, 1_700_000_000_000, 99_999_999_999_999} {
		line := append(appendRecord(nil, &pulsemq.Record{Timestamp: time.UnixMilli(millis)}), '}')
		var m pulsemq.Message
		if err := newJSONSource(&produceFlags{}, bytes.NewReader(line), false).next(&m); err != nil || m.Timestamp.UnixMilli() != millis {
			t.Errorf("%s was imported with the timestamp %d (%v)", line, m.Timestamp.UnixMilli(), err)
		}
	}
}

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
		line := map[string]string{"csv": "line 3", "json": "line 2", "text": "line 2"}[name]
		if len(got) != 1 || err == nil || !strings.Contains(err.Error(), "longer than") || !strings.HasPrefix(err.Error(), line) {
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
