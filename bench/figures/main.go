// Figures writes benchmark results into the marked blocks of docs/performance.md and README.md. It
// reads table.json and peers.json from the given directory, and is the last step of bench/publish.
//
//	go run ./bench/figures bench/results
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const (
	readme      = "README.md"
	performance = "docs/performance.md"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: figures DIRECTORY (with table.json and peers.json)")
		os.Exit(2)
	}
	if err := publish(".", os.Args[1]); err != nil {
		fmt.Fprintf(os.Stderr, "figures: %v\n", err)
		os.Exit(1)
	}
}

// publish updates the documents under root with the results in dir. It writes nothing if a result
// or a block is missing.
func publish(root, dir string) error {
	r, err := readResults(dir)
	if err != nil {
		return err
	}
	documents := make(map[string]string)
	for _, b := range blocks {
		file := filepath.Join(root, b.file)
		if _, read := documents[file]; !read {
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			documents[file] = string(text)
		}
		content := b.render(r)
		if r.err != nil {
			return r.err
		}
		if documents[file], err = replaceBlock(documents[file], b.name, content); err != nil {
			return fmt.Errorf("%s: %w", b.file, err)
		}
	}
	for file, text := range documents {
		if err := os.WriteFile(file, []byte(text), 0o666); err != nil {
			return err
		}
	}
	return nil
}

// replaceBlock replaces the text between a block's two markers.
func replaceBlock(document, name, content string) (string, error) {
	start, end := "<!-- "+name+": written by bench/figures -->", "<!-- end of "+name+" -->"
	before, rest, started := strings.Cut(document, start)
	_, after, ended := strings.Cut(rest, end)
	if !started || !ended {
		return "", fmt.Errorf("expected %q followed by %q", start, end)
	}
	return before + start + "\n\n" + content + "\n\n" + end + after, nil
}
