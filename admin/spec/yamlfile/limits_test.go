package yamlfile

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// allocated returns the bytes that reading and decoding a file allocates, and the file's errors.
func allocated(text string, target any) (bytes uint64, errs []Error) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if data, err := Read(strings.NewReader(text)); err != nil {
		errs = []Error{{0, err.Error()}}
	} else {
		_, errs = Decode(data, target)
	}
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, errs
}

func repeated(count int, item func(int) string) string {
	var b strings.Builder
	for i := range count {
		b.WriteString(item(i))
	}
	return b.String()
}

func TestMemoryGrowsNoFasterThanTheFile(t *testing.T) {
	for name, write := range map[string]func(size int) string{
		"a chain of merges": func(size int) string {
			return "items:\n  a:\n    set:\n      <<: [&a0 {k0: v}" + repeated(size, func(i int) string {
				return fmt.Sprintf(", &a%d {<<: *a%d, k%[1]d: v}", i+1, i)
			}) + "]"
		},
		"a long key above a long list": func(size int) string {
			return "items:\n  ? " + strings.Repeat("k", size) + "\n  : {names: [" + strings.Repeat("x,", size) + "]}"
		},
	} {
		small, _ := allocated(write(400), new(file))
		large, errs := allocated(write(4000), new(file))
		if errs != nil || large > 20*small {
			t.Errorf("%s: ten times the size took %d bytes instead of %d, with the errors %v", name, large, small, errs)
		}
	}
}

func TestTooManyItemsAreRejectedBeforeParsing(t *testing.T) {
	for _, item := range []string{"x,", "- x\n", "- - - - x\n", "\n", "[[[[]]]],", "? ? ? ? x\n"} {
		text := strings.Repeat(item, 2*itemsMax/len(item)+itemsMax/2)
		bytes, errs := allocated(text, new(file))
		if len(errs) != 1 || !strings.Contains(errs[0].Text, "lines and list items") || bytes > 20*uint64(len(text)) {
			t.Errorf("%d bytes of %q took %d bytes, with the errors %.200v", len(text), item, bytes, errs)
		}
	}
}

func TestAliasesCannotMultiplyErrorsWithoutLimit(t *testing.T) {
	text := "items:\n  a: &a {" + repeated(100, func(i int) string { return fmt.Sprintf("k%d: v,", i) }) + "}\n" +
		repeated(100, func(i int) string { return fmt.Sprintf("  b%d: *a\n", i) })
	if _, errs := allocated(text, new(file)); len(errs) != errorsMax {
		t.Errorf("got %d errors, want %d", len(errs), errorsMax)
	}
}

func TestLinesFindTheNearestValue(t *testing.T) {
	lines, _ := Decode([]byte(sample), new(file))
	for path, want := range map[string]int{"items a count": 3, "items b count": 7, "items b names 2": 8, "items b set x": 6, "count": 0} {
		if got := lines.Of(strings.Fields(path)...); got != want {
			t.Errorf("%s is on line %d, want %d", path, got, want)
		}
	}
}
