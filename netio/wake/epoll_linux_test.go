//go:build !poll_opt

package wake

import (
	"strings"
	"testing"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
)

func TestEnrollFindsEpoll(t *testing.T) {
	client, err := gnet.NewClient(&gnet.BuiltinEventEngine{})
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	defer client.Stop()
	w, err := New()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := w.Enroll(client, nil); err != nil {
		t.Fatal(err)
	}
}

// If a gnet version moves its descriptor, the check returns an error instead of panicking.
func TestCheckEpollRejectsOtherLayouts(t *testing.T) {
	w, err := New()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	socket := int(w.file.Fd())
	unrelated, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(unrelated)

	type poller struct{ fd int }
	type loop struct{ poller any }
	type typedLoop struct{ poller *poller }
	for name, layout := range map[string]any{
		"no poller":        &poller{unrelated},
		"nil poller":       &typedLoop{},
		"not a struct":     &loop{poller: 1},
		"not an epoll":     &typedLoop{poller: &poller{fd: socket}},
		"some other epoll": &typedLoop{poller: &poller{fd: unrelated}},
	} {
		if err := checkEpoll(layout, socket); err == nil || !strings.Contains(err.Error(), "gnet") {
			t.Errorf("%s: got %v, want an error that names gnet", name, err)
		}
	}
}
