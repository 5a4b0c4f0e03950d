//go:build !linux

package host

import "errors"

func dropCache(string) error { return errors.New("dropping a file from the page cache requires Linux") }
