package suspect

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// secondsToConfirm fails a suspect whenever its reread is due, and returns when it is confirmed, or -1.
func secondsToConfirm(table *Table[string], failsIn func(second int64) Range) int64 {
	for second := int64(1); second <= 100; second++ {
		if key, due := table.Next(second * 1e9); due && table.Fail(key, second*1e9, failsIn(second)).Proven() {
			return second
		}
	}
	return -1
}

func TestOnlyTheSameRangeConfirmsALoss(t *testing.T) {
	for _, test := range []struct {
		name    string
		failsIn func(second int64) Range
		want    int64
	}{
		{"the same range", func(int64) Range { return Range{0, 1} }, 20},
		{"a range that grows once", func(second int64) Range { return Range{0, 1 + min(second/10, 1)} }, 30},
		{"ranges that keep changing", func(second int64) Range { return Range{0, 1 + second/10} }, -1},
	} {
		var table Table[string]
		table.Fail("file", 0, test.failsIn(0))
		if got := secondsToConfirm(&table, test.failsIn); got != test.want {
			t.Errorf("%s: confirmed after %d seconds, want %d", test.name, got, test.want)
		}
	}
}

func TestTimeAloneConfirmsNoLoss(t *testing.T) {
	var w Watch
	if w.Fail(0).Proven() || w.Fail(10*ConfirmNanos).Proven() {
		t.Error("two failed reads have confirmed a loss")
	}
	if w.Reset(); w.Fail(20 * ConfirmNanos).Proven() {
		t.Error("the failures before a successful read still count")
	}
}

func TestARecentLossShortensTheWaitButNotTheRereads(t *testing.T) {
	for _, test := range []struct {
		name    string
		earlier Loss
		want    int64
	}{
		{"a recent loss", Loss{proven: true, reread: true, at: -1}, 2},
		{"an old loss", Loss{proven: true, reread: true, at: -ConfirmNanos}, 20},
		{"a declared loss", Declare(), 20},
		{"no loss", Loss{}, 20},
	} {
		var table Table[string]
		table.Fail("file", 0, Range{})
		table.Follow("file", test.earlier, 0)
		if got := secondsToConfirm(&table, func(int64) Range { return Range{} }); got != test.want {
			t.Errorf("after %s: confirmed after %d seconds, want %d", test.name, got, test.want)
		}
	}
}

func TestSuspectsTakeTurns(t *testing.T) {
	var table Table[string]
	for _, key := range []string{"a", "b", "c", "a"} {
		table.Add(key, 0)
	}
	table.Forget("b")
	var got []string
	for second := range int64(4) {
		key, _ := table.Next(second * 1e9)
		got = append(got, key)
	}
	if want := []string{"a", "c", "a", "c"}; !slices.Equal(got, want) {
		t.Errorf("got the rereads %v, want %v", got, want)
	}
}

// These functions let code skip data without a reread.
func TestOnlyKnownCallersNeedNoRereads(t *testing.T) {
	const root = "../../"
	allowed := map[string][]string{
		"suspect.Declare(": {"segment/corruption.go", "segment/scrubber.go", "segment/copy_install.go", "segment/recover_reread.go"},
		"EverySector(": {"segment/scrub/", "segment/inspect/", "segment/recover_sectors.go",
			"segment/format/bad_sectors.go", "segment/format/index_file.go", "segment/format/formattest/"},
	}
	for _, dir := range []string{"segment", "shard", "cluster", "cmd"} {
		err := filepath.WalkDir(root+dir, func(path string, _ fs.DirEntry, err error) error {
			name := strings.TrimPrefix(filepath.ToSlash(path), root)
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			source, err := os.ReadFile(path)
			for use, users := range allowed {
				if strings.Contains(string(source), use) &&
					!slices.ContainsFunc(users, func(user string) bool { return strings.HasPrefix(name, user) }) {
					t.Errorf("%s uses %s, but may skip only data whose loss is confirmed", name, use)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
