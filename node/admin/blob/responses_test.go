package blob

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
)

func status(code int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(code)
		fmt.Fprint(w, body)
	}
}

// operation is a call of a store. Its requests are those before, which succeed, and then one that the test answers.
type operation struct {
	before []http.HandlerFunc
	right  http.HandlerFunc
	call   func(*testing.T, *bucket) (result any, err error)
	want   string
}

var operations = map[string]operation{
	"list": {
		before: []http.HandlerFunc{page("d/1", true)}, right: page("d/2", false), want: "[d/1 d/2]",
		call: func(t *testing.T, b *bucket) (any, error) {
			var names []string
			err := b.List(t.Context(), "d", "", "", func(name string) bool {
				names = append(names, name)
				return true
			})
			return names, err
		},
	},
	"get": {
		right: text("data"), want: "data",
		call: func(t *testing.T, b *bucket) (any, error) {
			data, err := b.Get(t.Context(), "a")
			return string(data), err
		},
	},
	"put": {
		right: text(""), want: "<nil>",
		call: func(t *testing.T, b *bucket) (any, error) { return nil, b.Put(t.Context(), "a", []byte("data")) },
	},
	"delete": {
		right: status(204, ""), want: "<nil>",
		call: func(t *testing.T, b *bucket) (any, error) { return nil, b.Delete(t.Context(), "a") },
	},
}

// expectRefused checks that a wrong answer is followed by another attempt.
func (o operation) expectRefused(t *testing.T, wrong http.HandlerFunc) {
	result, err := o.call(t, scripted(t, slices.Concat(o.before, []http.HandlerFunc{wrong, o.right})...))
	if err != nil || fmt.Sprint(result) != o.want {
		t.Errorf("got %v and %v, want %s", result, err, o.want)
	}
}

func TestAnErrorPageThatLastsFailsTheListing(t *testing.T) {
	list := operations["list"]
	always := slices.Repeat([]http.HandlerFunc{refusal(200, "InternalError")}, attempts)
	if names, err := list.call(t, scripted(t, slices.Concat(list.before, always)...)); !errors.Is(err, errUnexpected) {
		t.Error(names, err)
	}
}

func TestAnErrorPageAnswersNoRequest(t *testing.T) {
	for kind, wrong := range map[string]http.HandlerFunc{
		"error document":  refusal(200, "InternalError"),
		"with a prolog":   text("\uFEFF<?xml version=\"1.0\"?>\n<Error><Code>SlowDown</Code></Error>"),
		"web page":        text("<!DOCTYPE html>\n<html><body>Please try again</body></html>"),
		"list of buckets": text("<ListAllMyBucketsResult/>"),
		"accepted":        status(202, "<html></html>"),
		"partial content": status(206, "da"),
	} {
		for name, o := range operations {
			t.Run(name+"/"+kind, func(t *testing.T) { o.expectRefused(t, wrong) })
		}
	}
}

func TestAPageOfAnotherListingIsRefused(t *testing.T) {
	for kind, wrong := range map[string]http.HandlerFunc{"again": page("d/1", true), "another prefix": page("e/1", false), "empty": text("")} {
		t.Run(kind, func(t *testing.T) { operations["list"].expectRefused(t, wrong) })
	}
}

func TestOnlyTheServiceSaysThatAnObjectIsMissing(t *testing.T) {
	operations["get"].expectRefused(t, http.NotFound)
	operations["delete"].expectRefused(t, http.NotFound)
	if size, err := scripted(t, http.NotFound, text("data")).Size(t.Context(), "a"); size != 4 || err != nil {
		t.Errorf("the size is %d, %v", size, err)
	}

	for _, missing := range []http.HandlerFunc{refusal(404, "NoSuchKey"), status(404, "")} {
		if _, err := scripted(t, missing, missing).Size(t.Context(), "a"); !errors.Is(err, ErrNotFound) {
			t.Errorf("a missing object: %v", err)
		}
	}
}

func TestAnErrorPageDeletesNoBatch(t *testing.T) {
	gone := status(204, "")
	if err := scripted(t, text("<html></html>"), gone, gone).Delete(t.Context(), "a", "b"); err != nil {
		t.Error(err)
	}
}

func TestAWriteWithoutAnETagIsReadBack(t *testing.T) {
	bare := func(w http.ResponseWriter, _ *http.Request) { w.Header().Del("ETag") }
	if err := scripted(t, bare, text("data")).Put(t.Context(), "a", []byte("data")); err != nil {
		t.Errorf("the object is there: %v", err)
	}
	if err := scripted(t, bare, refusal(404, "NoSuchKey")).Put(t.Context(), "a", []byte("data")); !errors.Is(err, errUnexpected) {
		t.Errorf("the object is missing: %v", err)
	}
}

func TestAWriteOrDeletionMayBeConfirmedWithADocument(t *testing.T) {
	for _, body := range []string{"<PutObjectResponse><ETag>0</ETag></PutObjectResponse>", "<?xml version='1.0'?>\n<PutObjectOutput />"} {
		if err := scripted(t, text(body)).Put(t.Context(), "a", []byte("data")); err != nil {
			t.Errorf("%s: %v", body, err)
		}
	}
	if err := scripted(t, text("<DeleteObjectResponse/>")).Delete(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}

// directoryBucket is a transport that dials nothing. It grants a session, as Amazon does for a directory bucket, and answers the requests
// of that session with "data".
type directoryBucket struct{}

func (directoryBucket) RoundTrip(request *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
	switch {
	case request.URL.Query().Has("session"):
		fmt.Fprint(w, `<CreateSessionResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Credentials><AccessKeyId>id</AccessKeyId>`+
			`<SecretAccessKey>secret</SecretAccessKey><SessionToken>granted</SessionToken></Credentials></CreateSessionResult>`)
	case request.Header.Get("X-Amz-S3session-Token") == "granted":
		w.Header().Set("Content-Length", "4")
		fmt.Fprint(w, "data")
	default:
		refusal(403, "AccessDenied")(w, request)
	}
	return w.Result(), nil
}

func TestADirectoryBucketGrantsItsSession(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "testkey")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testsecret")
	options := S3Options{Endpoint: "https://s3express-euw1-az1.eu-west-1.amazonaws.com", transport: directoryBucket{}}
	store, err := Open("s3://name--euw1-az1--x-s3", &options)
	if err != nil {
		t.Fatal(err)
	}
	store.(*bucket).pause = time.Microsecond
	if data, err := store.Get(t.Context(), "a"); string(data) != "data" || err != nil {
		t.Errorf("%q, %v", data, err)
	}
}

func TestAnEmptyListingNeedsNoFields(t *testing.T) {
	b := scripted(t, text(`<?xml version="1.0"?><!-- empty --><s3:ListBucketResult xmlns:s3="urn:s3"/>`))
	if names, err := operations["list"].call(t, b); fmt.Sprint(names) != "[]" || err != nil {
		t.Error(names, err)
	}
}

func TestRequestsForCredentialsAreNotChecked(t *testing.T) {
	const answer = "<AssumeRoleWithWebIdentityResponse/>"
	server := httptest.NewServer(text(answer))
	defer server.Close()

	client := http.Client{Transport: checkedTransport{next: server.Client().Transport}}
	response, err := client.Post(server.URL, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); string(body) != answer {
		t.Errorf("%q, %v", body, err)
	}
}
