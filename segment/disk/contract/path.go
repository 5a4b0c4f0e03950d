package contract

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

// ErrPath reports a path that is not allowed in a data directory.
var ErrPath = errors.New("path is not allowed in a data directory")

// Path validates a path relative to a data directory and returns it in the form that the os package
// expects. The data directory itself is "" or ".".
func Path(path string) (string, error) {
	if path == "" {
		return ".", nil
	}
	if !fs.ValidPath(path) || strings.ContainsAny(path, "\x00\\") {
		return "", fmt.Errorf("%w: %q (use non-empty names separated by '/', without '..', '\\' or NUL)",
			ErrPath, path)
	}
	return path, nil
}

// FilePath is like Path, but rejects the data directory itself.
func FilePath(path string) (string, error) {
	clean, err := Path(path)
	if err == nil && clean == "." {
		err = fmt.Errorf("%w: %q is the data directory itself", ErrPath, path)
	}
	return clean, err
}
