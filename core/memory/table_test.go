package memory

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the table in the sizing guide")

func TestSizingGuideHasTheCurrentTable(t *testing.T) {
	const guide = "../../docs/operations/sizing.md"
	const head = "| Budget | Maximum | Small requests | When it is full |\n|---|---|---|---|\n"
	want := head
	for use, r := range table {
		if r.name == "" || (describeMax(r) == "") != (r.whenFull == "") {
			t.Fatalf("row %d needs a name, and must say what happens at its maximum", use)
		}
		if r.whenFull != "" {
			want += fmt.Sprintf("| %s | %s | %s | %s |\n", r.name, describeMax(r), describeSize(max(r.small, r.essential)), r.whenFull)
		}
	}
	page, err := os.ReadFile(guide)
	if err != nil {
		t.Fatal(err)
	}
	switch got := regexp.MustCompile(regexp.QuoteMeta(head) + `(\|.*\n)*`).FindString(string(page)); {
	case got == want:
	case got == "" || !*update:
		t.Errorf("%s lacks the current table of budgets: run make generate", guide)
	default:
		if err := os.WriteFile(guide, []byte(strings.Replace(string(page), got, want, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func describeMax(r row) string {
	var parts []string
	if r.limitShare > 0 {
		parts = append(parts, fmt.Sprint("1/", r.limitShare))
	}
	per := map[scope]string{perReactor: " per reactor", perShard: " per shard"}[r.scope]
	if r.atLeast > 0 {
		parts = append(parts, describeSize(r.atLeast)+per)
	}
	if r.sendBuffers > 0 {
		parts = append(parts, fmt.Sprint(r.sendBuffers, " × `network.send-buffer-max`", per))
	}
	return strings.Join(parts, ", at least ")
}

func describeSize(bytes int) string {
	switch {
	case bytes == 0:
		return ""
	case bytes%mib == 0:
		return fmt.Sprint(bytes/mib, " MiB")
	}
	return fmt.Sprint(bytes/kib, " KiB")
}
