//go:build unix && !linux

package posix

import "os"

// newResolver always uses os.Root, because openat2 exists only on Linux.
func newResolver(root *os.Root) (resolver, error) { return rootResolver{root}, nil }
