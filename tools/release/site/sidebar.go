package main

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

const (
	frontPage = "README.md"
	indexPage = "docs/README.md"
)

// sidebar returns mdBook's SUMMARY.md and its pages. It follows the manual's index. A page that the index
// omits, such as an ADR, is folded under the README of its directory.
func sidebar(repository fs.FS) (summary string, pages []string, err error) {
	index, err := fs.ReadFile(repository, indexPage)
	if err != nil {
		return "", nil, err
	}
	pages = []string{frontPage, indexPage}
	for _, m := range link.FindAllStringSubmatch(string(index), -1) {
		pages = append(pages, resolve(indexPage, m[2]))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "[PulseMQ](%s)\n[Contents](%s)\n", frontPage, indexPage)
	for line := range strings.Lines(string(index)) {
		if section, ok := strings.CutPrefix(line, "## "); ok {
			fmt.Fprintf(&b, "\n# %s\n", section)
		}
		for _, m := range link.FindAllStringSubmatch(line, -1) {
			title, page := m[1], resolve(indexPage, m[2])
			if !strings.HasPrefix(line, "- "+m[0]) { // it is in the middle of a sentence
				title = strings.ToUpper(title[:1]) + title[1:]
			}
			fmt.Fprintf(&b, "- [%s](%s)\n", title, page)
			if path.Base(page) != "README.md" {
				continue
			}
			siblings, _ := fs.Glob(repository, path.Dir(page)+"/*.md")
			for _, sibling := range siblings {
				if !slices.Contains(pages, sibling) {
					pages = append(pages, sibling)
					fmt.Fprintf(&b, "  - [%s](%s)\n", titleOf(repository, sibling), sibling)
				}
			}
		}
	}
	return b.String(), pages, nil
}

func titleOf(repository fs.FS, page string) string {
	text, _ := fs.ReadFile(repository, page) // prepare reports an unreadable page
	for line := range strings.Lines(string(text)) {
		if title, ok := strings.CutPrefix(line, "# "); ok {
			return strings.TrimSpace(title)
		}
	}
	return path.Base(page)
}
