package applications

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// project is a directory with all the programs of one SDK, which its script "build" compiles together.
type project struct {
	root     string // of the repository
	recipes  string // the directory of recipes.txt
	dir      string
	cookbook *cookbook
	programs []program
}

func openProject(sdk string) (*project, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("find the repository: %w", err)
	}
	p := &project{root: filepath.Dir(strings.TrimSpace(string(module)))}
	p.recipes = filepath.Join(p.root, "clients/conformance/recipes", sdk)
	p.dir = filepath.Join(p.root, "bin/_applications", sdk) // the underscore hides it from go vet ./...
	if p.cookbook, err = readCookbook(filepath.Join(p.recipes, "recipes.txt")); err != nil {
		return nil, err
	}
	readmes, err := readmes(p.root, p.cookbook.readme)
	if err != nil {
		return nil, err
	}
	p.programs, err = p.cookbook.programs(p.recipes, readmes)
	return p, err
}

// build writes the project and compiles it. Unchanged files keep their timestamps, so compilers skip them.
func (p *project) build(ctx context.Context) error {
	files, err := p.files()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(p.dir, 0o750); err != nil {
		return err
	}
	earlier, _ := filepath.Glob(filepath.Join(p.dir, "app_*"+p.cookbook.extension))
	for _, path := range earlier {
		if files[filepath.Base(path)] != nil {
			continue
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	for name, text := range files {
		path := filepath.Join(p.dir, name)
		if old, _ := os.ReadFile(path); bytes.Equal(old, text) {
			continue
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			return err
		}
	}
	if output, err := p.script(ctx, "build").CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs in %s: %w\n%s", p.dir, err, output)
	}
	return nil
}

// files returns the programs, and the files of the recipes' directory that no recipe uses, such as the sink.
func (p *project) files() (map[string][]byte, error) {
	files := map[string][]byte{}
	used := []string{"recipes.txt", knownFaultsFile, p.cookbook.common.file}
	for _, program := range p.programs {
		id := program.identifier()
		files[id+p.cookbook.extension] = []byte(strings.ReplaceAll(program.source, "PROGRAM", id))
		used = append(used, program.file)
	}
	entries, err := os.ReadDir(p.recipes)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if entry.IsDir() || slices.Contains(used, entry.Name()) {
			continue
		}
		if files[entry.Name()], err = os.ReadFile(filepath.Join(p.recipes, entry.Name())); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// script returns a command for the project's script "build" or "run".
func (p *project) script(ctx context.Context, arguments ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, "bash", append([]string{"-eu"}, arguments...)...)
	command.Dir = p.dir
	command.Env = append(process.Environment(), "CLIENTS="+filepath.Join(p.root, "clients"))
	return command
}
