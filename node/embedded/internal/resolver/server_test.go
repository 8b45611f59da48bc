package resolver

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnswers(t *testing.T) {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/accounts/A":
			_, _ = w.Write([]byte("eyJ.a.b\n"))
		case "/accounts/LARGE":
			_, _ = w.Write(make([]byte, jwtMax+1))
		case "/accounts/BROKEN":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer site.Close()
	s := NewServer(strings.Replace(site.URL, "://", "://user:secret@", 1)+"/accounts", nil)
	if text, err := s.Fetch("A"); text != "eyJ.a.b" || err != nil {
		t.Errorf("an account is %q, %v", text, err)
	}
	if _, err := s.Fetch("B"); !errors.Is(err, ErrUnknown) {
		t.Errorf("an unknown account gives %v", err)
	}
	for account, want := range map[string]string{"BROKEN": "500", "LARGE": "larger"} { // order-free: each by itself
		if _, err := s.Fetch(account); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives %v, not %s", account, err, want)
		}
	}
	site.Close()
	if _, err := s.Fetch("A"); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("without a server: %v", err)
	}
}
