//go:build !(amd64 || arm64) || purego

package proto

// prefetch does nothing here, because Go has no portable way to prefetch.
func prefetch([]byte) {}
