//go:build !linux

package minimal

import (
	"context"
	"errors"
	"io"
)

// Serve is supported only on Linux.
func Serve(context.Context, io.Writer, string, [3]string) error {
	return errors.New("the minimal broker requires Linux")
}
