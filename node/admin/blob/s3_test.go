package blob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// scripted returns a bucket on loopback that has to get exactly one request for each answer.
func scripted(t *testing.T, answers ...http.HandlerFunc) *bucket {
	var count atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method == http.MethodPut && (string(body) != "data" || r.Header.Get("If-None-Match") != "*") {
			t.Errorf("not a plain, conditional PUT: %q with %v", body, r.Header)
		}
		w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
		w.Header().Set("ETag", `"0"`)
		w.Header().Set("Connection", "close")
		answers[min(int(count.Add(1)), len(answers))-1](w, r)
	}))
	t.Cleanup(func() {
		server.Close()
		if int(count.Load()) != len(answers) {
			t.Errorf("%d requests, want %d", count.Load(), len(answers))
		}
	})

	t.Setenv("AWS_ACCESS_KEY_ID", "testkey")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testsecret")
	t.Setenv("AWS_SESSION_TOKEN", "")
	store, err := Open("s3://bucket/p/", &S3Options{Endpoint: server.URL, Region: "us-east-1", Credentials: "env"})
	if err != nil {
		t.Fatal(err)
	}
	b := store.(*bucket)
	b.pause = time.Microsecond
	return b
}

func text(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }
}

func refusal(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func cutOff(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", "4")
	fmt.Fprint(w, "da")
}

func TestPut(t *testing.T) {
	type script = []http.HandlerFunc
	taken, slow := refusal(412, "PreconditionFailed"), refusal(503, "SlowDown")
	for name, c := range map[string]struct {
		answers script
		want    string
	}{
		"throttled":     {script{slow, refusal(409, "ConditionalRequestConflict"), refusal(400, "RequestTimeout"), text("")}, "<nil>"},
		"for ever":      {slices.Repeat(script{slow}, attempts), "SlowDown"},
		"answer lost":   {script{hangUp, taken, cutOff, text("data")}, "<nil>"},
		"second writer": {script{taken, text("other")}, ErrExists.Error()},
		"wrong key":     {script{refusal(403, "SignatureDoesNotMatch")}, "check the S3 credentials"},
		"full":          {script{refusal(507, "XMinioStorageFull")}, "the bucket is full"},
		"no conditions": {script{refusal(501, "NotImplemented")}, "--s3-single-writer"},
		"wrong clock":   {script{refusal(403, "RequestTimeTooSkewed")}, "clock"},
		"archived":      {script{taken, refusal(403, "InvalidObjectState")}, "archived"},
		"path style":    {script{refusal(403, "PathStyleDomainForbidden")}, "pass --s3-virtual-hosted"},
		"no bucket":     {script{refusal(404, "NoSuchBucket")}, "create the bucket"},
	} {
		t.Run(name, func(t *testing.T) {
			if err := scripted(t, c.answers...).Put(t.Context(), "a", []byte("data")); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}

func TestEachAttemptTimesOut(t *testing.T) {
	b, made := &bucket{timeout: time.Microsecond, pause: time.Microsecond}, 0
	err := b.request(t.Context(), "write", "a", func(ctx context.Context) error {
		made++
		<-ctx.Done()
		return ctx.Err()
	})
	if made != attempts || !strings.Contains(fmt.Sprint(err), "--s3-timeout") {
		t.Fatalf("%d attempts: %v", made, err)
	}
}

func page(name string, more bool) http.HandlerFunc {
	return text(fmt.Sprintf("<ListBucketResult><IsTruncated>%t</IsTruncated><NextContinuationToken>after-%s</NextContinuationToken>"+
		"<Contents><Key>p/%[2]s</Key></Contents></ListBucketResult>", more, name))
}

func TestListResumesAfterAFailedPage(t *testing.T) {
	b := scripted(t, page("d/1", true), page("d/2", true), refusal(500, "InternalError"), func(w http.ResponseWriter, r *http.Request) {
		if token := r.FormValue("continuation-token"); token != "after-d/2" {
			t.Errorf("it resumes with the token %q", token)
		}
		page("d/3", false)(w, r)
	})

	var names []string
	err := b.List(t.Context(), "d", "", "", func(name string) bool {
		names = append(names, name)
		return true
	})
	if err != nil || !slices.Equal(names, []string{"d/1", "d/2", "d/3"}) {
		t.Fatal(names, err)
	}
}

// unsorted lists keys in the given order, two on a page. If start-after is one of the keys, the listing begins behind that key.
// Otherwise start-after is ignored.
func unsorted(keys ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		behind := cmp.Or(r.FormValue("continuation-token"), r.FormValue("start-after"))
		rest := keys[slices.Index(keys, behind)+1:]

		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>", len(rest) > 2)
		if len(rest) > 2 {
			rest = rest[:2]
			fmt.Fprintf(w, "<NextContinuationToken>%s</NextContinuationToken>", rest[1])
		}
		for _, key := range rest {
			fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}
}

func TestListSortsWhatTheServiceDoesNot(t *testing.T) {
	// The first page is in order, so that nothing gives the service away before the second.
	list := unsorted("p/d/4.x", "p/d/6.x", "p/d/3.x", "p/d/2.x", "p/d/5.x", "p/d/1.x")
	for name, c := range map[string]struct {
		after, before string
		limit         int
		want          string
	}{
		"all names":            {limit: 9, want: "d/1.x d/2.x d/3.x d/4.x d/5.x d/6.x"},
		"the first name":       {limit: 1, want: "d/1.x"},
		"after an object":      {after: "d/3.x", limit: 9, want: "d/4.x d/5.x d/6.x"},
		"after an absent name": {after: "d/3.y", limit: 2, want: "d/4.x d/5.x"},
		"before an object":     {before: "d/3.x", limit: 9, want: "d/1.x d/2.x"},
		"between two names":    {after: "d/1.x", before: "d/5", limit: 9, want: "d/2.x d/3.x d/4.x"},
		"after the last name":  {after: "d/6.x", limit: 1, want: ""},
	} {
		t.Run(name, func(t *testing.T) {
			// The second page fails once.
			b := scripted(t, list, refusal(500, "InternalError"), list, list)

			var names []string
			err := b.List(t.Context(), "d", c.after, c.before, func(name string) bool {
				names = append(names, name)
				return len(names) < c.limit
			})
			if got := strings.Join(names, " "); err != nil || got != c.want {
				t.Errorf("got %q and %v, want %q", got, err, c.want)
			}
		})
	}
}

func TestListLetsTheServiceSkipEarlierNames(t *testing.T) {
	b := scripted(t, func(w http.ResponseWriter, r *http.Request) {
		if marker := r.FormValue("start-after"); marker != "p/d/3." {
			t.Errorf("the listing starts after %q", marker)
		}
		page("d/4.x", false)(w, r)
	})
	if err := b.List(t.Context(), "d", "d/3.x", "", func(string) bool { return true }); err != nil {
		t.Fatal(err)
	}
}

func TestCancelledListIsNotComplete(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	hang := func(http.ResponseWriter, *http.Request) {
		cancel()
		<-t.Context().Done()
	}

	err := scripted(t, page("d/1", true), hang).List(ctx, "d", "", "", func(string) bool { return true })
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func TestObjectTooLargeForMemory(t *testing.T) {
	b := scripted(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(int64(objectBytesMax+1)))
	})
	if _, err := b.Get(t.Context(), "a"); !errors.Is(err, errTooLarge) {
		t.Fatal(err)
	}
}

func TestDeleteTakesOneRequestOrFallsBack(t *testing.T) {
	gone := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }
	for _, answers := range [][]http.HandlerFunc{{text("<DeleteResult/>")}, {refusal(501, "NotImplemented"), gone, gone}} {
		if err := scripted(t, answers...).Delete(t.Context(), "a", "b"); err != nil {
			t.Error(err)
		}
	}
}

// recorder is a transport that dials nothing. It has no object, and keeps the last request.
type recorder struct{ last *http.Request }

func (r *recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	r.last = request
	w := httptest.NewRecorder()
	w.Header().Set("ETag", `"0"`)
	if request.Method == http.MethodGet {
		refusal(404, "NoSuchKey")(w, request)
	}
	return w.Result(), nil
}

func TestRequestsGoToTheNamedEndpointAndItsRegion(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "testkey")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testsecret")
	t.Setenv("AWS_SESSION_TOKEN", "")
	t.Setenv("AWS_REGION", "us-west-2")
	for host, region := range map[string]string{
		"s3.eu-west-1.amazonaws.com": "eu-west-1", "s3.dualstack.eu-west-1.amazonaws.com": "eu-west-1",
		"bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com": "eu-west-1", "store.invalid": "us-west-2",
	} {
		var r recorder
		store, err := Open("s3://name", &S3Options{Endpoint: "https://" + host, Credentials: "env", SingleWriter: true, transport: &r})
		if err == nil {
			err = store.Put(t.Context(), "a", []byte("data"))
		}
		if err != nil {
			t.Fatal(err)
		}

		header := r.last.Header
		unconditional := r.last.Method == http.MethodPut && header.Get("If-None-Match") == ""
		if strings.TrimPrefix(r.last.URL.Host, "name.") != host || !strings.Contains(header.Get("Authorization"), region) || !unconditional {
			t.Errorf("%s: %s %s with %v", host, r.last.Method, r.last.URL, header)
		}
	}
}

// hostRecorder answers every request itself, and notes where it was meant to go.
type hostRecorder struct{ target string }

func (h *hostRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h.target = r.URL.Host + r.URL.Path
	w := httptest.NewRecorder()
	w.Header().Set("ETag", `"0"`)
	return w.Result(), nil
}

func TestAddressing(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "testkey")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testsecret")
	for _, c := range []struct {
		endpoint      string
		virtualHosted bool
		want          string
	}{
		{endpoint: "http://localhost:1", want: "localhost:1/bucket/p/a"},
		{endpoint: "http://localhost:1", virtualHosted: true, want: "bucket.localhost:1/p/a"},
		{endpoint: "http://127.0.0.1:1", virtualHosted: true, want: "needs an endpoint with a host name"},
		{endpoint: "http://localhost:1/bucket", want: `must not have a path, but has "/bucket"`},
	} {
		recorder := &hostRecorder{}
		store, err := Open("s3://bucket/p", &S3Options{Endpoint: c.endpoint, Credentials: "env", VirtualHosted: c.virtualHosted, transport: recorder})
		if err == nil {
			err = store.Put(t.Context(), "a", nil)
		}
		if got := fmt.Sprint(recorder.target, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestTheTransportWaitsAsLongAsTheTimeoutSays(t *testing.T) {
	transport, err := newTransport(true, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if transport.ResponseHeaderTimeout != time.Hour {
		t.Errorf("the transport gives up after %v", transport.ResponseHeaderTimeout)
	}
}
