package conn

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnErrorNamesTheLongSocketPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("s", 60))
	o := Options{Dial: new(net.Dialer).DialContext}
	if _, err := o.connectSocket(t.Context(), path); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v, want an error that names %s", err, path)
	}
}
