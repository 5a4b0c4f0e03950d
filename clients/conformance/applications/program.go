package applications

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// oldestRelease is the first release whose README is tested.
const oldestRelease = "0.9"

var codeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")

// program is the source of a recipe. A code block that was different in an earlier release has a
// program of its own, with a name like worker@0.9.
type program struct {
	*recipe
	release, source string
}

func (p program) fullName() string { return strings.TrimSuffix(p.name+"@"+p.release, "@") }

// identifier is the program's name as a file, module or class.
func (p program) identifier() string {
	return strings.NewReplacer("-", "_", "@", "_", ".", "_").Replace("app_" + p.fullName())
}

// readme is one version of an SDK's README. Today's has no release.
type readme struct{ release, text string }

// readmes returns today's README, and then those of the earlier releases, newest first.
func readmes(root, path string) ([]readme, error) {
	var earlier []readme
	tested := false
	err := readLines(filepath.Join(root, "tools/release/upgrade/releases.txt"), func(commit, rest string) error {
		_, release, _ := strings.Cut(rest, " ")
		if tested = tested || release == oldestRelease; !tested {
			return nil
		}
		text, err := exec.Command("git", "-C", root, "show", commit+":"+path).Output()
		if err != nil {
			return fmt.Errorf("can't read %s of release %s (%w); fetch the full Git history", path, release, err)
		}
		earlier = slices.Insert(earlier, 0, readme{release, string(text)})
		return nil
	})
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(root, path))
	return slices.Insert(earlier, 0, readme{text: string(text)}), err
}

// programs returns the programs of all recipes, whose files are in dir. It fails if a README has a
// consumer that no recipe covers, or if a recipe's block is in none of the READMEs.
func (c *cookbook) programs(dir string, readmes []readme) ([]program, error) {
	var all []program
	for _, readme := range readmes {
		blocks, err := c.blocksByRecipe(readme)
		if err != nil {
			return nil, err
		}
		for _, r := range c.recipes {
			block, found := blocks[r]
			if r.block != nil && !found {
				continue
			}
			source, err := c.source(dir, r, block)
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(all, func(p program) bool { return p.recipe == r && p.source == source }) {
				continue
			}
			all = append(all, program{r, readme.release, source})
		}
	}
	for _, r := range c.recipes {
		if !slices.ContainsFunc(all, func(p program) bool { return p.recipe == r }) {
			return nil, fmt.Errorf("recipe %s matches no code block of %s", r.name, c.readme)
		}
	}
	return all, nil
}

// blocksByRecipe gives each consumer block to the first recipe that matches it.
func (c *cookbook) blocksByRecipe(readme readme) (map[*recipe]string, error) {
	name := strings.TrimSpace(c.readme + " " + readme.release)
	blocks := map[*recipe]string{}
	for _, match := range codeBlock.FindAllStringSubmatch(readme.text, -1) {
		language, block := match[1], match[2]
		matches := func(pattern *regexp.Regexp) bool { return pattern != nil && pattern.MatchString(block) }
		if !c.fence.MatchString(language) || slices.ContainsFunc(c.skipped, matches) {
			continue
		}
		i := slices.IndexFunc(c.recipes, func(r *recipe) bool { return matches(r.block) })
		switch {
		case i < 0 && matches(c.consumer):
			return nil, fmt.Errorf("%s has an untested consumer; add a recipe for it to recipes.txt:\n%s", name, block)
		case i < 0:
		case c.recipes[i].is(outdated) && readme.release == "":
			return nil, fmt.Errorf("%s teaches the outdated recipe %s:\n%s", name, c.recipes[i].name, block)
		case blocks[c.recipes[i]] != "":
			return nil, fmt.Errorf("recipe %s matches two blocks of %s; add a recipe before it for one of them:\n%s\n%s",
				c.recipes[i].name, name, blocks[c.recipes[i]], block)
		default:
			blocks[c.recipes[i]] = block
		}
	}
	return blocks, nil
}

// source rewrites a recipe's code block and puts it in its frame, or else rewrites the recipe's file.
func (c *cookbook) source(dir string, r *recipe, block string) (string, error) {
	file, frame := r.file, []byte("BLOCK")
	if file == "" {
		file = c.common.file
	}
	if file != "" {
		var err error
		if frame, err = os.ReadFile(filepath.Join(dir, file)); err != nil {
			return "", err
		}
	}
	if r.block == nil {
		return r.rewrite(string(frame)), nil
	}
	return strings.Replace(string(frame), "BLOCK", c.common.rewrite(r.rewrite(block)), 1), nil
}
