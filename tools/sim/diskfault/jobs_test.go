package diskfault

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

const (
	module = "github.com/pulsemq/pulsemq/"
	root   = "../../.."
	// funcJob runs any function, so each function that it is given counts as a kind of job.
	funcJob = "segment.funcJob"
)

// jobsWithoutScene has the reason why a job needs no scene. Such a job must have no access to a disk or a bucket.
var jobsWithoutScene = map[string]string{
	"shard.balancer":             "it plans from lists of numbers; the moves that it starts have a scene",
	"shard.displacedSearch":      "it compares the shard map with the metadata; the moves that it starts have a scene",
	"shard/loop.finishedRequest": "its Run is empty and is never called; it only carries the bucket's response to a shard",
	"shard/metadata.outlookJob":  "it computes a response from a copy of the metadata",
	"shard/schedule.creatorJob":  "it looks up a permission in memory",
}

func TestEveryJobRunsInAScene(t *testing.T) {
	ran := map[string]bool{}
	for _, s := range stagedScenes() {
		s.rehearse(t)
		maps.Copy(ran, s.jobs)
	}
	declared := declaredJobs(t)
	for _, name := range declared {
		if reason, exempt := jobsWithoutScene[name]; exempt && ran[name] {
			t.Errorf("%s runs in a scene, so it needs no exemption (%s)", name, reason)
		} else if !exempt && !ran[name] {
			t.Errorf("%s runs in no scene; add one, so that each of its operations is made to fail", name)
		}
	}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(ran)), slices.Collect(maps.Keys(jobsWithoutScene))) {
		if !slices.Contains(declared, name) {
			t.Errorf("%s was not found in the source", name)
		}
	}
}

// functionName finds a function's name, or that of the function around it, in the name of its compiled code.
var functionName = regexp.MustCompile(`(\w+)(-fm|(\.func\d+|\.\d+)+)?$`)

// noteJob records a job that runs while operations can fail.
func (r *run) noteJob(job core.Job) {
	if !r.injector.watching || r.injector.fault != nil {
		return
	}
	value := reflect.Indirect(reflect.ValueOf(job))
	name := strings.TrimPrefix(value.Type().PkgPath(), module) + "." + value.Type().Name()
	if r.jobs[name] = true; name == funcJob {
		compiled := runtime.FuncForPC(value.FieldByName("run").Pointer()).Name()
		r.jobs[name+" in "+functionName.FindStringSubmatch(compiled)[1]] = true
	}
}

// declaredJobs searches the broker's source for the types that have a Done method and either a Run method or
// an embedded field, and for the uses of funcJob.
func declaredJobs(t *testing.T) (names []string) {
	runs, done := map[string]bool{}, map[string]bool{}
	eachSourceFile(t, func(dir string, file *ast.File) {
		for _, declaration := range file.Decls {
			f, _ := declaration.(*ast.FuncDecl)
			if f != nil && f.Recv != nil && f.Type.Params.NumFields()+f.Type.Results.NumFields() == 0 {
				name := dir + "." + typeName(f.Recv.List[0].Type)
				runs[name], done[name] = runs[name] || f.Name.Name == "Run", done[name] || f.Name.Name == "Done"
			}
			for node := range ast.Preorder(declaration) {
				switch node := node.(type) {
				case *ast.TypeSpec:
					runs[dir+"."+node.Name.Name] = runs[dir+"."+node.Name.Name] || embeds(node)
				case *ast.CompositeLit:
					if dir+"."+typeName(node.Type) == funcJob {
						names = append(names, funcJob+" in "+functionOf(node, f))
					}
				}
			}
		}
	})
	for name := range done {
		if done[name] && runs[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func eachSourceFile(t *testing.T, visit func(dir string, file *ast.File)) {
	for _, top := range []string{"admin", "cluster", "cmd", "core", "netio", "ring", "segment", "shard"} {
		err := filepath.WalkDir(filepath.Join(root, top), func(path string, _ fs.DirEntry, err error) error {
			dir := strings.TrimPrefix(filepath.ToSlash(filepath.Dir(path)), root+"/")
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") || strings.HasSuffix(dir, "test") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				visit(dir, file)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func typeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.Ident:
		return e.Name
	}
	return ""
}

func embeds(spec *ast.TypeSpec) bool {
	s, ok := spec.Type.(*ast.StructType)
	return ok && slices.ContainsFunc(s.Fields.List, func(f *ast.Field) bool { return f.Names == nil })
}

// functionOf returns the name of the method that a funcJob runs, or else that of the function around it.
func functionOf(job *ast.CompositeLit, around *ast.FuncDecl) string {
	for _, element := range job.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && typeName(field.Key) == "run" {
			if method, ok := field.Value.(*ast.SelectorExpr); ok {
				return method.Sel.Name
			}
		}
	}
	return around.Name.Name
}
