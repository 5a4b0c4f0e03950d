package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestASessionEndsAfterTwelveHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sessions
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
		s.begin(exchange{w, r}, Login{User: "ops"}, "user:ops")
		r.AddCookie(w.Result().Cookies()[0])
		time.Sleep(12*time.Hour - time.Second)
		before := s.find(r).User
		time.Sleep(time.Second)
		if after := s.find(r).User; before != "ops" || after != "" {
			t.Errorf("the session's user is %q just before it ends and %q after, want ops and none", before, after)
		}
	})
}
