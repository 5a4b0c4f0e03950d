//go:build !linux

package thread

func requestShortSlices() {}
