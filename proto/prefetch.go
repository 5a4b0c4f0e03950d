//go:build (amd64 || arm64) && !purego

package proto

// prefetch starts loading b into the CPU's cache for writing, and returns without waiting for it.
//
//go:noescape
func prefetch(b []byte)
