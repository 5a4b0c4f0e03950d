package check

import (
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/pulsemq/pulsemq"

// dirRule says what the packages of a directory may import beside the standard
// library and packages of the same rule. The longest matching directory decides.
type dirRule struct {
	dir    string
	ours   []string // directories of this repository; a trailing /... takes those below too
	theirs []string // module paths, or prefixes of packages
}

var dirRules = []dirRule{
	{"core", nil, nil},
	{"core/textfile", nil, []string{"golang.org/x/text"}},
	{"ring", []string{"core"}, []string{"golang.org/x/sys"}},
	{"ring/mail", []string{"core", "proto", "ring", "cluster/link"}, nil},
	{"ring/arena", []string{"core", "ring"}, []string{"golang.org/x/sys"}},
	{"proto", nil, []string{"github.com/klauspost/compress", "github.com/pierrec/lz4/v4"}},
	{"proto/reply", []string{"proto"}, nil},
	{"proto/sasl", []string{"proto"}, nil},
	{"segment", []string{"core", "proto", "segment/compact", "segment/datadir",
		"segment/format", "segment/lookup", "segment/replay", "segment/scrub",
		"segment/transfer", "segment/background", "segment/aborted", "segment/object", "segment/suspect"}, nil},
	{"segment/aborted", []string{"core", "proto", "segment/format"}, nil},
	{"segment/blockdev", nil, []string{"golang.org/x/sys"}},
	{"segment/bucket", []string{"core", "segment/bucket/...", "segment/object"}, nil},
	{"segment/bucket/buckettest", []string{"core", "segment/bucket"}, nil},
	{"segment/bucket/dir", []string{"core"}, []string{"golang.org/x/sys"}},
	{"segment/bucket/s3", []string{"core", "core/textfile"}, []string{"github.com/minio/minio-go/v7"}},
	{"segment/background", []string{"core"}, nil},
	{"segment/compact", []string{"core", "proto", "segment/aborted", "segment/format"}, nil},
	{"segment/datadir", []string{"core", "proto", "segment/format", "segment/replay", "segment/suspect"}, nil},
	{"segment/format", []string{"core", "proto", "segment/suspect"}, nil},
	{"segment/lookup", []string{"core", "proto", "segment/aborted", "segment/format"}, nil},
	{"segment/object", []string{"core", "proto", "segment/aborted", "segment/format"}, nil},
	{"segment/point", []string{"core", "proto", "segment/format", "segment/object", "segment/transfer"}, nil},
	{"segment/replay", []string{"core", "proto", "segment/format", "segment/suspect"}, nil},
	{"segment/scrub", []string{"core", "proto", "segment/format"}, nil},
	{"segment/suspect", nil, nil},
	{"segment/transfer", []string{"core", "proto", "segment/format"}, nil},
	{"segment/inspect", []string{"core", "proto", "segment/format", "segment/object", "segment/replay"}, nil},
	{"segment/disk", []string{"core", "ring", "segment/disk/..."}, []string{"golang.org/x/sys"}},
	{"segment/disk/posix", []string{"core", "ring", "ring/blocking", "segment/background", "segment/disk/..."}, []string{"golang.org/x/sys"}},
	{"segment/disk/disktest", []string{"core", "ring", "segment/disk/..."},
		[]string{"pgregory.net/rapid"}},
	{"segment/disk/uring", []string{"core", "ring", "ring/blocking", "segment/disk/..."},
		[]string{"golang.org/x/sys", "github.com/iceber/iouring-go/syscall"}},
	{"cluster", []string{"core", "cluster/access", "proto", "segment"}, nil},
	{"cluster/consensus", []string{"core"},
		[]string{"go.etcd.io/raft/v3", "google.golang.org/protobuf/proto"}},
	{"cluster/access", []string{"core", "proto"}, nil},
	{"cluster/controller", []string{"core", "cluster"}, nil},
	{"cluster/health", []string{"core", "cluster/controller"}, nil},
	{"cluster/replica", []string{"core", "proto", "segment", "segment/datadir", "segment/format",
		"segment/transfer", "segment/aborted", "cluster/link"}, nil},
	{"cluster/restore", []string{"core", "proto", "cluster", "segment/datadir", "segment/format",
		"segment/object", "segment/point", "segment/transfer"}, nil},
	{"cluster/link", []string{"core", "proto"}, nil},
	{"shard", []string{"core", "proto", "segment", "segment/datadir", "segment/format",
		"segment/aborted", "shard/transaction/intent", "shard/transaction/coordinator",
		"cluster", "cluster/controller", "cluster/health", "cluster/replica", "shard/metadata",
		"shard/port", "shard/read", "shard/group", "shard/progress", "shard/queue", "shard/schedule",
		"shard/dedup", "shard/producer", "shard/job", "shard/balance", "ring/mail",
		"segment/object", "segment/point", "segment/transfer", "shard/remote/..."},
		[]string{"github.com/HdrHistogram/hdrhistogram-go"}},
	{"shard/ledger", []string{"core", "proto", "ring/mail"}, nil},
	{"shard/port", []string{"shard/ledger", "core", "proto", "segment", "segment/object",
		"segment/aborted", "segment/format", "segment/lookup",
		"cluster", "cluster/replica", "ring/mail"},
		nil},
	{"shard/metadata", []string{"core", "proto", "segment", "segment/format", "segment/object", "cluster",
		"cluster/access", "cluster/consensus", "cluster/controller", "cluster/health", "cluster/replica", "shard/port",
		"ring/mail"}, nil},
	{"shard/transaction/intent", []string{"core", "proto", "segment", "segment/aborted",
		"segment/format", "shard/port", "shard/producer", "ring/mail"}, nil},
	{"shard/remote", []string{"core", "proto", "segment", "segment/aborted", "segment/format",
		"segment/object", "segment/point", "segment/transfer", "cluster", "shard/port", "ring/mail"}, nil},
	{"shard/remote/cold", []string{"core", "proto", "segment", "segment/format", "segment/lookup",
		"segment/object", "shard/port"}, nil},
	{"shard/producer", []string{"core", "proto", "segment", "segment/format", "shard/port", "shard/dedup",
		"shard/schedule", "ring/mail"}, nil},
	{"shard/shardtest/counter", []string{"core", "proto", "segment/format", "shard/port", "ring/mail"}, nil},
	{"shard/read", []string{"core", "proto", "segment", "segment/format", "segment/lookup", "shard/port",
		"shard/push", "shard/expiry", "ring/mail"}, nil},
	{"shard/job", []string{"core", "proto", "segment", "shard/port", "shard/expiry", "shard/producer",
		"shard/queue", "shard/queue/deadletter", "shard/schedule", "shard/schedule/state", "ring/mail"}, nil},
	{"shard/dedup", []string{"core", "proto"}, nil},
	{"shard/balance", []string{"core"}, nil},
	{"shard/expiry", []string{"core", "proto", "segment", "shard/port"}, nil},
	{"shard/push", []string{"core", "proto", "segment", "shard/port", "ring/mail"}, nil},
	{"shard/group", []string{"core", "proto", "segment", "segment/datadir", "segment/format",
		"shard/port", "shard/progress",
		"shard/progress/offsetstate", "ring/mail"}, []string{"github.com/twmb/franz-go/pkg/kmsg"}},
	{"shard/progress", []string{"core", "proto", "segment", "segment/format", "shard/port",
		"shard/progress/offsetstate", "shard/queue/deadletter", "shard/queue/window", "ring/mail"}, nil},
	{"shard/progress/offsetstate", []string{"core", "proto", "shard/queue/deadletter", "shard/queue/window"}, nil},
	{"shard/queue", []string{"core", "proto", "segment", "segment/format",
		"shard/port", "shard/push", "shard/progress",
		"shard/expiry", "shard/progress/offsetstate", "shard/queue/...", "ring/mail"}, nil},
	{"shard/queue/archive", []string{"core", "proto", "segment", "shard/port", "shard/progress", "shard/expiry",
		"shard/queue/deadletter", "shard/queue/window", "ring/mail"}, nil},
	{"shard/queue/queuetest", []string{"core", "proto", "shard/progress", "shard/shardtest"}, nil},
	{"shard/queue/window", []string{"core", "shard/queue/limit"}, nil},
	{"shard/queue/handover", []string{"core", "proto", "shard/queue/limit", "shard/queue/window"}, nil},
	{"shard/queue/limit", []string{"core", "proto"}, nil},
	{"shard/schedule", []string{"core", "proto", "segment", "segment/format", "shard/port",
		"shard/schedule/...", "ring/mail", "cluster/access"}, nil},
	{"shard/schedule/state", []string{"core", "proto"}, nil},
	{"shard/schedule/cron", []string{"core"}, []string{"github.com/robfig/cron/v3"}},
	{"shard/transaction", nil, nil},
	{"shard/transaction/coordinator", []string{"core", "proto", "segment/format", "shard/port", "ring/mail"}, nil},
	{"shard/queue/deadletter", []string{"core", "proto"}, nil},
	{"shard/shardtest", []string{"core", "proto", "segment", "segment/datadir",
		"segment/bucket/mem",
		"segment/disk/mem", "cluster", "cluster/replica", "cluster/link", "shard", "shard/metadata",
		"shard/port", "ring/mail"}, nil},
	{"shard/loop/latency", []string{"core", "shard"}, nil},
	{"shard/loop", []string{"shard/loop/latency", "core", "proto", "segment", "segment/datadir", "segment/format",
		"segment/background", "segment/blockdev", "segment/disk/...", "cluster/...", "shard", "shard/metadata", "shard/port", "ring/..."},
		[]string{"golang.org/x/sys", "github.com/HdrHistogram/hdrhistogram-go"}},
	{"netio/login", []string{"core", "core/textfile", "proto", "cluster/access"},
		[]string{"github.com/xdg-go/scram", "github.com/go-jose/go-jose/v4"}},
	{"netio/netiotest", nil, nil},
	{"netio/secure", []string{"core", "core/textfile", "cluster/access"}, nil},
	{"netio/wake", []string{"ring", "ring/blocking"},
		[]string{"golang.org/x/sys", "github.com/panjf2000/gnet/v2"}},
	{"netio", []string{"netio/wake", "cluster/access", "netio/login", "netio/secure", "core",
		"proto",
		"ring/..."},
		[]string{"golang.org/x/sys", "github.com/panjf2000/gnet/v2",
			"github.com/HdrHistogram/hdrhistogram-go"}},
	{"netio/native", []string{"core", "cluster/access", "proto", "ring/mail", "netio"}, nil},
	{"netio/kafka", []string{"core", "cluster/access", "proto", "ring/mail", "netio"},
		[]string{"github.com/twmb/franz-go/pkg/kmsg"}},
	{"netio/peer", []string{"core", "netio/secure", "netio/wake", "cluster/link", "ring/mail",
		"ring/thread"},
		[]string{"golang.org/x/sys", "github.com/panjf2000/gnet/v2"}},
	{"clients/go/otel", []string{"proto", "clients/go"}, []string{"go.opentelemetry.io/otel"}},
	// A program can't be linked into a test. Its import only makes go mod tidy fetch its dependencies.
	{"clients/go/pulsemqtest", []string{"clients/go", "cmd/pulsemq"}, nil},
	{"admin/report", nil, nil},
	{"admin/history", nil, nil},
	{"admin/words", nil, nil},
	{"admin/restoring", nil, nil},
	{"admin/console", nil, nil},
	{"admin/alert", []string{"core", "admin/history", "admin/report", "admin/words"}, nil},
	{"admin/operate", []string{"core", "proto", "clients/go", "admin/jobstate", "shard/queue/deadletter", "shard/queue/window",
		"admin/alert", "admin/report", "admin/words"}, nil},
	{"admin/jobstate", []string{"proto", "clients/go"}, nil},
	{"admin/jobarchive", []string{"core", "proto", "clients/go", "admin/jobstate", "shard/queue/deadletter"}, nil},
	{"admin/backup", []string{"core", "proto", "clients/go", "admin/jobstate", "admin/jobarchive", "admin/operate", "admin/words",
		"admin/restoring", "admin/spec", "cluster/access", "shard/queue/deadletter"}, nil},
	{"admin/mirror", []string{"core", "proto", "clients/go", "admin/jobstate", "admin/jobarchive", "admin/report", "admin/words",
		"admin/restoring", "admin/spec", "cluster/access", "core/textfile"}, []string{"github.com/twmb/franz-go"}},
	{"admin/spec", []string{"core", "proto", "clients/go", "cluster/access", "admin/operate", "admin/words",
		"shard/schedule/cron", "core/textfile"}, []string{"go.yaml.in/yaml/v3"}},
	{"admin/api", []string{"core", "proto", "clients/go", "admin/alert", "admin/operate",
		"admin/report", "admin/sso", "cluster/access"}, []string{"github.com/danielgtaylor/huma/v2"}},
	{"admin/sso", []string{"core", "core/textfile"}, []string{"golang.org/x/oauth2", "github.com/go-jose/go-jose/v4"}},
	{"admin/audit", []string{"core"}, nil},
	{"admin", []string{"core/textfile", "cluster/access", "netio/login", "netio/secure",
		"core", "proto", "netio", "shard", "shard/group", "shard/progress", "shard/schedule", "admin/..."},
		[]string{"github.com/valyala/bytebufferpool", "github.com/VictoriaMetrics/metrics",
			"github.com/HdrHistogram/hdrhistogram-go"}},
	{"cmd", []string{"/..."}, []string{""}},
	{"clients/go", []string{"core/textfile", "proto/..."}, nil},
	{"clients/conformance", []string{"clients/go", "proto", "tools/system/process", "netio/secure/certgen",
		"netio/login/logintest"}, []string{"github.com/twmb/franz-go"}},
	{"bench", []string{"core", "netio/secure/certgen", "clients/go", "proto/...", "tools/system/process"},
		[]string{""}},
	{"examples", []string{"clients/go"}, nil},
	{"tools", []string{"/..."}, []string{""}},
}

// registered are the packages that package shard may import only in its registry of parts.
var registered = []string{"shard/transaction/", "shard/remote"}

const registryFile = "shard/parts.go"

// ruleOf returns the rule of a directory, or nil.
func ruleOf(dir string) *dirRule {
	var best *dirRule
	for i := range dirRules {
		r := &dirRules[i]
		if (dir == r.dir || strings.HasPrefix(dir, r.dir+"/")) &&
			(best == nil || len(r.dir) > len(best.dir)) {
			best = r
		}
	}
	return best
}

// allows reports whether the rule lets its directory import the package.
func (r *dirRule) allows(imported string) bool {
	if dir, ours := strings.CutPrefix(imported, module+"/"); ours {
		if ruleOf(dir) == r || dir == "core/memory" && slices.Contains(r.ours, "core") ||
			dir == "shard/ledger" && slices.Contains(r.ours, "shard/port") {
			return true
		}
		return slices.ContainsFunc(r.ours, func(allowed string) bool {
			base, below := strings.CutSuffix(allowed, "/...")
			return dir == base || below && (base == "" || strings.HasPrefix(dir, base+"/"))
		})
	}
	if first, _, _ := strings.Cut(imported, "/"); !strings.Contains(first, ".") {
		return true // the standard library
	}
	return slices.ContainsFunc(r.theirs, func(allowed string) bool {
		return allowed == "" || imported == allowed || strings.HasPrefix(imported, allowed+"/")
	})
}

// The directories a package may import are what keeps the machines pure and the
// client small. Tests may import what they like.
func TestImports(t *testing.T) {
	for _, name := range files(t, ".go") {
		dir := path.Dir(name)
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		rule := ruleOf(dir)
		if rule == nil {
			t.Errorf("%s: no rule says what folder %s may import; add one to dirRules",
				name, dir)
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil,
			parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if !rule.allows(imported) {
				t.Errorf("%s imports %s, which %s may not", name, imported, rule.dir)
			}
			for _, prefix := range registered {
				if dir == "shard" && name != registryFile && strings.HasPrefix(imported, module+"/"+prefix) {
					t.Errorf("%s imports %s: add a hook to shard/port, or an adapter to %s", name, imported,
						registryFile)
				}
			}
		}
	}
}

func TestDirectoryRulesRejectForbiddenImports(t *testing.T) {
	for _, c := range []struct {
		dir, imported string
		want          bool
	}{
		{"core", "net/netip", true},
		{"core", module + "/proto", false},
		{"core", "golang.org/x/sys/unix", false},
		{"segment", module + "/segment/disk/uring", false},
		{"segment/format", module + "/segment", false},
		{"segment/inspect", module + "/segment", false},
		{"segment/compact", module + "/segment", false},
		{"segment/scrub", module + "/segment", false},
		{"segment/disk/uring", "github.com/iceber/iouring-go/syscall", true},
		{"segment/disk/uring", "github.com/iceber/iouring-go", false},
		{"shard", module + "/netio", false},
		{"shard", module + "/ring", false},
		{"shard", module + "/cluster/consensus", false},
		{"shard", module + "/ring/mail", true},
		{"shard/loop", module + "/ring", true},
		{"netio", module + "/cluster", false},
		{"netio", module + "/shard", false},
		{"netio", "github.com/panjf2000/gnet/v2", true},
		{"netio/page", module + "/netio", true},
		{"netio/native", module + "/netio", true},
		{"netio/native", "github.com/panjf2000/gnet/v2", false},
		{"clients/go/producer", module + "/clients/go", true},
		{"clients/go", module + "/core", false},
		{"proto", module + "/core", false},
		{"cmd/pulsemq", module + "/shard/loop", true},
		{"bench", module + "/shard", false},
	} {
		if got := ruleOf(c.dir).allows(c.imported); got != c.want {
			t.Errorf("%s imports %s: allowed is %v, want %v", c.dir, c.imported, got, c.want)
		}
	}
}

// vague are names that say nothing about what a file or directory holds.
var vague = []string{"util", "utils", "common", "helper", "helpers", "misc", "types", "manager",
	"base", "shared", "lib"}

func TestFileNamesAreSpecific(t *testing.T) {
	for _, name := range files(t, ".go") {
		for _, part := range strings.Split(strings.TrimSuffix(strings.TrimSuffix(name, ".go"),
			"_test"), "/") {
			if slices.Contains(vague, part) {
				t.Errorf("%s: %q says nothing about what is in it", name, part)
			}
		}
	}
}
