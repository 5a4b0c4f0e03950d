//go:build !linux

package main

import (
	"context"
	"errors"
	"net"
)

func dialInside(context.Context, string, string, string) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}
