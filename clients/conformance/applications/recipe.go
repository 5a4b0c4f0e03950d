// Package applications runs the consumer and worker recipes of the READMEs as real programs, and
// checks that each message's work is finished whatever happens to them. See ../README.md.
package applications

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// The traits of a recipe say what its README promises. Every recipe is a group or a queue.
const (
	group      = "group"
	queue      = "queue"
	graceful   = "graceful"    // it shuts down cleanly on SIGTERM
	batches    = "batches"     // it works on many messages at a time
	readsAhead = "reads-ahead" // it keeps reading while a message is in progress
	background = "background"  // it has no caller that could get an error
	cancels    = "cancels"     // its work on a job is canceled after the handle timeout
	latest     = "latest"      // it starts at the latest message
	liveOnly   = "live-only"   // it skips the messages that arrived while it was stopped
	outdated   = "outdated"    // it doesn't ack, so it must fail with UNFINISHED and lose nothing
)

var allTraits = []string{group, queue, graceful, batches, readsAhead, background, cancels, latest, liveOnly, outdated}

// cookbook is an SDK's recipes.txt.
type cookbook struct {
	readme    string         // relative to the repository's root
	fence     *regexp.Regexp // matches the language of a code block
	consumer  *regexp.Regexp // matches the code blocks that need a recipe
	extension string
	skipped   []*regexp.Regexp
	common    recipe // the defaults, and the replacements for every code block
	recipes   []*recipe
}

// recipe says how to make a program from a code block, from a file, or from a block inside a file.
type recipe struct {
	name         string
	traits       []string
	events       []string // if set, the recipe runs only these
	block        *regexp.Regexp
	file         string
	replacements []replacement
	message      messageFormat
}

type replacement struct {
	pattern *regexp.Regexp
	text    string
}

func (r *recipe) is(trait string) bool { return slices.Contains(r.traits, trait) }

func (r *recipe) rewrite(source string) string {
	for _, replacement := range r.replacements {
		source = replacement.pattern.ReplaceAllString(source, replacement.text)
	}
	return source
}

func readCookbook(path string) (*cookbook, error) {
	c := &cookbook{common: recipe{message: messageFormat{value: `{"to":"ID"}`}}}
	if err := readLines(path, c.parse); err != nil {
		return nil, err
	}
	if c.readme == "" || c.fence == nil || c.consumer == nil || c.extension == "" {
		return nil, fmt.Errorf("%s needs the lines readme, fence, consumer and extension", path)
	}
	for _, r := range c.recipes {
		if r.block == nil && r.file == "" {
			return nil, fmt.Errorf("%s: recipe %s needs a block or a file", path, r.name)
		}
	}
	return c, nil
}

func (c *cookbook) parse(keyword, rest string) (err error) {
	current := &c.common
	if len(c.recipes) > 0 {
		current = c.recipes[len(c.recipes)-1]
	}
	switch keyword {
	case "readme":
		c.readme = rest
	case "fence":
		c.fence, err = regexp.Compile("^(" + rest + ")$")
	case "consumer":
		c.consumer, err = regexp.Compile(rest)
	case "extension":
		c.extension = rest
	case "value":
		current.message.value = rest
	case "header":
		current.message.headers = append(slices.Clip(current.message.headers), rest)
	case "skip":
		var pattern *regexp.Regexp
		pattern, err = regexp.Compile(rest)
		c.skipped = append(c.skipped, pattern)
	case "==":
		return c.addRecipe(rest)
	case "block":
		current.block, err = regexp.Compile(rest)
	case "file":
		current.file = rest
	case "events":
		current.events = strings.Fields(rest)
		for _, name := range current.events {
			if !slices.ContainsFunc(events, func(e event) bool { return e.name == name }) {
				return fmt.Errorf("there is no event %q", name)
			}
		}
	case "replace":
		return current.addReplacement(rest)
	default:
		return fmt.Errorf("unknown keyword %q", keyword)
	}
	return err
}

func (c *cookbook) addRecipe(heading string) error {
	name, traits, _ := strings.Cut(heading, ":")
	r := &recipe{name: name, traits: strings.Fields(traits), message: c.common.message}
	for _, trait := range r.traits {
		if !slices.Contains(allTraits, trait) {
			return fmt.Errorf("the trait is %q, but must be one of %v", trait, allTraits)
		}
	}
	if r.is(group) == r.is(queue) {
		return fmt.Errorf("recipe %s must be either a group or a queue", name)
	}
	if slices.ContainsFunc(c.recipes, func(other *recipe) bool { return other.name == name }) {
		return fmt.Errorf("there are two recipes named %s", name)
	}
	c.recipes = append(c.recipes, r)
	return nil
}

func (r *recipe) addReplacement(rule string) error {
	expression, text, found := strings.Cut(rule, " =>")
	if !found {
		return errors.New("a replacement must have the form REGEXP => TEXT")
	}
	pattern, err := regexp.Compile("(?m)" + expression)
	text = strings.ReplaceAll(strings.TrimPrefix(text, " "), `\n`, "\n")
	r.replacements = append(r.replacements, replacement{pattern, text})
	return err
}

// readLines calls parse with the first word and the rest of each line, except comments and empty lines.
func readLines(path string, parse func(first, rest string) error) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for i, line := range strings.Split(string(text), "\n") {
		first, rest, _ := strings.Cut(line, " ")
		if first == "" || strings.HasPrefix(first, "#") {
			continue
		}
		if err := parse(first, strings.TrimSpace(rest)); err != nil {
			return fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
	}
	return nil
}
