//go:build !linux

package thread

import "errors"

// Pin fails where threads cannot be pinned.
func Pin(int) error { return errors.New("this system does not support pinning threads to CPUs") }
