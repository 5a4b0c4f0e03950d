package yamlfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

type item struct {
	Count *uint16           `json:"count,omitempty"`
	On    bool              `json:"enabled,omitempty"`
	Names []string          `json:"names,omitempty"`
	Set   map[string]string `json:"set,omitempty"`
}

type file struct {
	Items map[string]item `json:"items"`
}

const sample = `items:
  a:
    count: 10
    enabled: true
    set: {note: "é", text: "one\ntwo\n"}
  b:
    count: 10
    names: [x, y]
`

func mustDecode(t *testing.T, text string) (f file) {
	t.Helper()
	if _, errs := Decode([]byte(text), &f); errs != nil {
		t.Fatalf("%q has the errors %v", text, errs)
	}
	return f
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestSpellingsOfOneFileAreEqual(t *testing.T) {
	want := mustDecode(t, sample)
	block := strings.Replace(sample, `{note: "é", text: "one\ntwo\n"}`, "\n      note: é\n      text: |\n        one\n        two", 1)
	for name, text := range map[string]string{
		"CRLF":            strings.ReplaceAll(block, "\n", "\r\n"),
		"CR":              strings.ReplaceAll(block, "\n", "\r"),
		"BOM":             "\ufeff" + sample,
		"UTF-16LE":        inUTF16(binary.LittleEndian, "\ufeff"+sample),
		"UTF-16BE":        inUTF16(binary.BigEndian, "\ufeff"+sample),
		"empty documents": "---\n# nothing\n---\n" + sample + "---\n",
		"YAML 1.2":        "# generated\n%YAML 1.2\n---\n" + sample,
		"tab after colon": strings.ReplaceAll(sample, "count: ", "count:\t"),
		"leading zero":    strings.ReplaceAll(sample, "10", "010"),
		"quoted number":   strings.ReplaceAll(sample, "10", `"10"`),
		"yes":             strings.ReplaceAll(sample, "true", "Yes"),
		"anchors": `items:
  a: &a {count: &n 10, enabled: true, set: {note: é, text: "one\ntwo\n"}}
  b: {enabled: false, <<: [*a], set: ~, names: [x, y]}`,
	} {
		if got := mustDecode(t, text); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestTextKeepsItsSpelling(t *testing.T) {
	for _, name := range []string{"007", "7", "1e3", "no", "null", "0x10", "1_000", "1.10", ".inf", "2027-01-03", "True"} {
		if f := mustDecode(t, fmt.Sprintf("items:\n  %s:\n  other:\n", name)); len(f.Items) != 2 || !reflect.DeepEqual(f.Items[name], item{}) {
			t.Errorf("the key %s was read as %v", name, f.Items)
		} else if _, found := f.Items[name]; !found {
			t.Errorf("the key %s was read as %v", name, f.Items)
		}
	}
	want := file{Items: map[string]item{}}
	for _, text := range []string{"007", "1e3", "no", "null", "~", "", " a ", "<<", "* * * * *", "@daily", "a: b #c", "\n x\n\n", "\t", "😀", "a\u2028b"} {
		want.Items[text] = item{Names: []string{text}, Set: map[string]string{"key": text}}
	}
	var out bytes.Buffer
	if err := Encode(&out, want); err != nil {
		t.Fatal(err)
	}
	if got := mustDecode(t, out.String()); !reflect.DeepEqual(got, want) {
		t.Errorf("%s\nwas read as %+v, want %+v", &out, got, want)
	}
}

func TestErrorsHaveTheirLine(t *testing.T) {
	for _, c := range []struct {
		text string
		line int
		want string
	}{
		{"# nothing\n", 0, "the file is empty"},
		{"items:\n  a:\n\tcount: 1\n", 3, "instead of tabs"},
		{"items:\n  a:\n    count: 1\n\tenabled: true\n", 4, "instead of tabs"},
		{"items:\n  a:\n    count: 1\n  b:\n    count: 1\n   enabled: true\n  c:\n", 6, "invalid YAML"},
		{"items:\n  a:\n  b: *missing\n  c:\n", 3, "unknown anchor"},
		{"items:\n  a:\n    set:\n      cron: */5 * * * *\n  b:\n", 4, "in quotes"},
		{"items:\n  a:\n    count:\u00a01\n    enabled: true\n", 4, "no-break space"},
		{"items:\n  a:\n  b:\n  'a':\n", 4, `"a" is already on line 2`},
		{"items:\n  a:\n---\nitems:\n  b:\n", 4, "a second document"},
		{"items:\n  a:\n    cuont: 1\n", 3, `unknown key "cuont"; the keys here are count, enabled, names, set`},
		{"items:\n  a:\n    count: 1e3\n", 3, "whole number from 0 to 65535"},
		{"items:\n  a:\n    count: 70000\n", 3, "whole number"},
		{"items:\n  a:\n    enabled: maybe\n", 3, "true or false"},
		{"items:\n  a:\n    names: x\n", 3, "must be a list"},
		{"items:\n  a:\n    names:\n      - x\n      - null\n", 5, "put it in quotes"},
		{"items:\n  a:\n    set:\n      key:\n  b:\n", 4, "the value is missing"},
		{"items:\n  a:\n    set:\n      key: {\"a\": 1}\n", 4, "must be a single value"},
		{"items:\n  a:\n    set:\n      key: !vault x\n", 4, "is not supported"},
		{"items:\n  - a\n", 2, "must be a mapping"},
		{"items:\n  a: &a\n    <<: *a\n", 2, "includes itself"},
		{"items:\n  caf\xe9:\n", 2, "save the file as UTF-8"},
		{inUTF16(binary.LittleEndian, sample), 1, "save the file as UTF-8"},
	} {
		_, errs := Decode([]byte(c.text), new(file))
		if len(errs) != 1 || errs[0].Line != c.line || !strings.Contains(errs[0].Text, c.want) {
			t.Errorf("%q has the errors %v, want %q on line %d", c.text, errs, c.want, c.line)
		}
	}
}

func TestJSONEscapes(t *testing.T) {
	f := mustDecode(t, `{"items": {"a": {"names": ["\ud83d\uDE00", "\\ud83d\\ude00", "a\/b", "\u00e9"]}}}`)
	if got, want := f.Items["a"].Names, []string{"😀", `\ud83d\ude00`, "a/b", "é"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTextThatYAML11ReadsAsAnotherTypeIsQuoted(t *testing.T) {
	for _, text := range []string{"=", "<<", "y", "N", "Off", "1:30", "2001-12-14 21:59:43.10 -5", "0x10000000000000000"} {
		var out bytes.Buffer
		if err := Encode(&out, []string{text}); err != nil || out.String() != fmt.Sprintf("- %q\n", text) {
			t.Errorf("%s was written as %q, want it in quotes: %v", text, &out, err)
		}
	}
}

func TestAliasesCannotMultiplyWithoutLimit(t *testing.T) {
	text := "[&row [&cell [" + strings.Repeat("x,", 200) + "]" + strings.Repeat(",*cell", 200) + "]" + strings.Repeat(",*row", 200) + "]"
	var f struct {
		Cube [][][]string `json:"cube"`
	}
	if _, errs := Decode([]byte("cube: "+text), &f); len(errs) != 1 || !strings.Contains(errs[0].Text, "aliases expanded") {
		t.Errorf("got the errors %v, want one about the aliases", errs)
	}
}
