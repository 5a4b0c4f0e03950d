package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// link matches a relative link or image. Its groups are the text, the path and the fragment.
	link = regexp.MustCompile(`!?\[([^\[\]]+)\]\(([^):#\s]+)(#[^)\s]*)?\)`)

	// linkOrCode also matches code, which may contain text that only looks like a link.
	linkOrCode = regexp.MustCompile("(?s:```.*?```)|`[^`]*`|" + link.String())
)

func resolve(page, target string) string { return path.Join(path.Dir(page), target) }

// prepare returns the files of the book's source directory. Links to files that are not part of the
// book are changed to start with sourceURL.
func prepare(repository fs.FS, sourceURL string) (map[string][]byte, error) {
	summary, pages, err := sidebar(repository)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{"SUMMARY.md": []byte(summary)}
	var broken []error
	for _, page := range pages {
		text, err := fs.ReadFile(repository, page)
		if err != nil {
			return nil, err
		}
		files[page] = linkOrCode.ReplaceAllFunc(text, func(match []byte) []byte {
			if match[0] == '`' {
				return match
			}
			m := link.FindStringSubmatch(string(match))
			target := resolve(page, m[2])
			var err error
			switch {
			case slices.Contains(pages, target):
			case match[0] == '!':
				files[target], err = fs.ReadFile(repository, target)
			case strings.HasPrefix(target, "docs/") && path.Ext(target) == ".md":
				err = fmt.Errorf("%s is not listed in %s", target, indexPage)
			default:
				_, err = fs.Stat(repository, target)
				match = fmt.Appendf(nil, "[%s](%s/%s%s)", m[1], sourceURL, target, m[3])
			}
			if err != nil {
				broken = append(broken, fmt.Errorf("broken link in %s: %w", page, err))
			}
			return match
		})
	}
	return files, errors.Join(broken...)
}
