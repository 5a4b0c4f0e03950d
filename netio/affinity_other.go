//go:build !linux

package netio

import "errors"

func pinThread(int) error {
	return errors.New("this system does not support pinning threads to CPUs")
}
