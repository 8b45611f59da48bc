package blob

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
)

// errUnexpected is the error for a response that does not answer its request. The request is repeated, as after a status of 500.
var errUnexpected = errors.New("the service, or a proxy in front of it, did not answer the request")

// checkedTransport refuses the responses that the S3 library would misread. The library trusts the status, and decodes any XML into the
// document that it expects. So it takes an error page with the status 200 for the end of a listing, a finished write or the content of an
// object, and it takes a proxy's page with the status 404 for proof that an object does not exist.
type checkedTransport struct{ next http.RoundTripper }

// headBytes is how much of a body is examined.
const headBytes = 1024

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	// The library also fetches the credentials of a role through this transport. Only its requests to S3 are signed.
	if err != nil || !strings.HasPrefix(request.Header.Get("Authorization"), "AWS") {
		return response, err
	}

	body := bufio.NewReaderSize(response.Body, headBytes)
	head, _ := body.Peek(headBytes) // the library meets the same error when it reads on
	if !answers(request, response, head) {
		response.Body.Close()
		return nil, fmt.Errorf("%w, but sent the status %d with %s", errUnexpected, response.StatusCode, describeBody(head))
	}

	response.Body = struct {
		io.Reader
		io.Closer
	}{body, response.Body}
	return response, nil
}

// answers reports whether a response, whose body begins with head, is either what the request asked for or an obvious failure.
func answers(request *http.Request, response *http.Response, head []byte) bool {
	root, isMarkup := rootElement(head)
	isEmpty := len(bytes.TrimSpace(head)) == 0
	isListing := request.URL.Query().Has("list-type")

	switch status := response.StatusCode; {
	case status == http.StatusNotFound && !isListing:
		return isEmpty || root == "Error"
	case status >= http.StatusMultipleChoices:
		return true
	case status == http.StatusNoContent:
		return request.Method == http.MethodDelete
	case status != http.StatusOK:
		return false
	case isListing:
		// Not every service calls the document ListBucketResult.
		return strings.HasPrefix(root, "ListBucket") || strings.HasPrefix(root, "ListObjects")
	case request.URL.Query().Has("session"):
		// The library opens a session before it uses one of Amazon's directory buckets.
		return root == "CreateSessionResult"
	}

	switch request.Method {
	case http.MethodGet, http.MethodHead:
		return !isMarkup && !strings.HasPrefix(response.Header.Get("Content-Type"), "text/html")
	case http.MethodPost:
		return strings.HasPrefix(root, "Delete")
	}
	// S3 confirms a write or a deletion without a body, but some services send a document that is named after the request.
	return isEmpty || strings.HasPrefix(root, "PutObject") || strings.HasPrefix(root, "DeleteObject")
}

// markup matches the beginning of XML or HTML: a byte order mark, then declarations and comments, and then the first element. Its groups
// are the declarations and the element's name without a namespace.
var markup = regexp.MustCompile(`^\x{FEFF}?\s*((?:<[?!][^>]*>\s*)*)(?:<(?:\w+:)?([A-Za-z]\w*))?`)

// rootElement reports whether a body begins like XML or HTML, and returns the name of its first element, if head has one.
func rootElement(head []byte) (name string, isMarkup bool) {
	match := markup.FindSubmatch(head)
	return string(match[2]), len(match[1]) > 0 || len(match[2]) > 0
}

// describeBody does not quote the body, because an error page may repeat the credentials of the request.
func describeBody(head []byte) string {
	switch root, _ := rootElement(head); {
	case root != "":
		return fmt.Sprintf("an <%.40s> document", root)
	case len(head) == 0:
		return "no body"
	}
	return "an unexpected body"
}
