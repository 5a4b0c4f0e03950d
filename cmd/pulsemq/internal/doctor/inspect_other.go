//go:build !linux

package doctor

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// Run is available only on Linux.
func Run(*core.Config, func(descriptors int) (int, error)) (*Report, error) {
	return nil, errors.New("doctor can check only Linux hosts")
}
