package check

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

const seccompProfile = "deploy/image/seccomp.json"

// The test follows each use of the packages syscall and unix to its SYS_ constants. It doesn't see
// the system calls that other libraries, such as os, make for the programs.
func TestSeccompProfileAllowsTheProgramsSystemCalls(t *testing.T) {
	allowed := allowedSystemCalls(t)
	allowed["fstatat"] = allowed["newfstatat"] // Go's name for it on arm64
	for _, arch := range []string{"amd64", "arm64"} {
		used := usedSystemCalls(t, arch)
		for call, file := range used {
			if !allowed[call] {
				t.Errorf("%s uses %s on %s: add it to %s, and check SystemCallFilter in deploy/systemd/pulsemq.service",
					file, call, arch, seccompProfile)
			}
		}
		// These are reached through syscall, through unix, through a variable, and by number.
		for _, call := range []string{"adjtimex", "sched_setaffinity", "mmap", "io_uring_enter"} {
			if used[call] == "" {
				t.Errorf("found no use of %s on %s, so the search is incomplete", call, arch)
			}
		}
	}
}

func allowedSystemCalls(t *testing.T) map[string]bool {
	var profile struct {
		Syscalls []struct {
			Action string
			Names  []string
		}
	}
	if err := json.Unmarshal([]byte(read(t, seccompProfile)), &profile); err != nil {
		t.Fatalf("%s: %v", seccompProfile, err)
	}
	allowed := make(map[string]bool)
	for _, rule := range profile.Syscalls {
		for _, name := range rule.Names {
			allowed[name] = rule.Action == "SCMP_ACT_ALLOW"
		}
	}
	return allowed
}

// usedSystemCalls maps each system call of pulsemq and pulsectl to one of the files that use it.
func usedSystemCalls(t *testing.T, arch string) map[string]string {
	ours, wrappers := make(references), make(references)
	for _, p := range linkedPackages(t, arch) {
		dir, isOurs := strings.CutPrefix(p.ImportPath, module+"/")
		if !isOurs && p.ImportPath != "syscall" && p.ImportPath != "golang.org/x/sys/unix" {
			continue
		}
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if isOurs && !bytes.Contains(source, []byte(`syscall"`)) && !bytes.Contains(source, []byte(`/unix"`)) {
				continue // most files import neither, and parsing them is slow
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			if isOurs {
				ours.add(path.Join(dir, name), file.Name.Name, file)
			} else {
				wrappers.addDeclarations(file)
			}
		}
	}
	used := make(map[string]string)
	for file, names := range ours {
		for i := 0; i < len(names); i++ {
			if _, call, found := strings.Cut(names[i], ".SYS_"); found {
				used[strings.ToLower(call)] = file
			}
			names = append(names, wrappers[names[i]]...)
			delete(wrappers, names[i]) // each wrapper is followed only once
		}
	}
	return used
}

// references maps a file or declaration to the qualified names in it, such as "unix.Fsync".
type references map[string][]string

func (r references) add(key, packageName string, node ast.Node) {
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			r[key] = append(r[key], packageName+"."+n.Name)
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok {
				r[key] = append(r[key], x.Name+"."+n.Sel.Name)
			}
			r.add(key, packageName, n.X)
			return false
		}
		return true
	})
}

// addDeclarations adds a file's functions, variables and constants.
func (r references) addDeclarations(file *ast.File) {
	name := file.Name.Name
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil {
				r.add(name+"."+n.Name.Name, name, n)
			}
			return false
		case *ast.ValueSpec:
			r.add(name+"."+n.Names[0].Name, name, n)
			return false
		}
		return true
	})
}

type linkedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
}

// linkedPackages lists the packages of pulsemq and pulsectl, as they are built for the image.
func linkedPackages(t *testing.T, arch string) (packages []linkedPackage) {
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles", "./cmd/pulsemq", "./cmd/pulsectl")
	list.Dir, list.Stderr = root, t.Output()
	list.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch, "CGO_ENABLED=0")
	out, err := list.Output()
	for decoder := json.NewDecoder(bytes.NewReader(out)); err == nil && decoder.More(); {
		var p linkedPackage
		err = decoder.Decode(&p)
		packages = append(packages, p)
	}
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return packages
}
