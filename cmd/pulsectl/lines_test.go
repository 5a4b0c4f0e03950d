package main

import (
	"io"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestLines(t *testing.T) {
	long := strings.Repeat("x", 3<<20)
	for input, want := range map[string][]string{
		"":                          nil,
		"\n":                        {""},
		"a\nb":                      {"a", "b"},
		"a\r\n\n\xff\n":             {"a\r", "", "\xff"},
		long + "\n" + long + "\nz":  {long, long, "z"},
		"short\n" + long + "\nlast": {"short", long, "last"},
	} {
		lines := newLineReader(strings.NewReader(input))
		var got []string
		for {
			line, err := lines.next()
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(line))
		}
		if strings.Join(got, "|") != strings.Join(want, "|") || len(got) != len(want) ||
			lines.number != len(want) {
			t.Errorf("%d bytes of input make %d lines, want %d", len(input), len(got), len(want))
		}
	}
}

func TestFill(t *testing.T) {
	f := produceFlags{topic: "t", input: inputLines, keySeparator: "::", separatorGiven: true,
		nullValue: "NULL", nullGiven: true}
	for _, c := range []struct {
		line, key, value string
		null             bool
	}{
		{"a::b::c", "a", "b::c", false},
		{"::", "", "", false},
		{"k::NULL", "k", "", true},
	} {
		m, err := f.template()
		if err != nil {
			t.Fatal(err)
		}
		if err := f.fill(&m, []byte(c.line)); err != nil {
			t.Fatal(err)
		}
		if string(m.Key) != c.key || m.Key == nil || string(m.Value) != c.value ||
			(m.Value == nil) != c.null {
			t.Errorf("%q becomes key %q value %q (null %v)", c.line, m.Key, m.Value, m.Value == nil)
		}
	}
	if err := f.fill(&pulsemq.Message{}, []byte("no separator")); err == nil {
		t.Error("a line without the separator is taken")
	}
}
