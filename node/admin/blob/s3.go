package blob

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"golang.org/x/sync/errgroup"
)

// S3Options say how to reach a bucket.
type S3Options struct {
	// Endpoint is the URL of the service. If it is empty, AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL must name it.
	Endpoint string
	// Region defaults to the one in the name of the endpoint, to AWS_REGION, and to us-east-1.
	Region string
	// Credentials names their only source: "env" (the default), "file", "file:PATH" or "role".
	Credentials string
	// Timeout bounds one attempt of a request; 0 selects DefaultTimeout.
	Timeout time.Duration
	// VirtualHosted puts the bucket's name into the host name. Without it, that is done only for services that are known to need it.
	VirtualHosted bool
	// SingleWriter looks whether a name is free before it writes, for a service without conditional writes.
	SingleWriter bool

	transport http.RoundTripper // nil outside of tests
}

// DefaultTimeout lets a segment of a backup through at about 1 Mbit/s.
const DefaultTimeout = 2 * time.Minute

const (
	// attempts is how often a request is sent. The pause before the next one begins at firstPause, and doubles.
	attempts   = 8
	firstPause = 200 * time.Millisecond
)

// bucket is a Store in S3.
type bucket struct {
	client         *minio.Core
	name, prefix   string
	timeout, pause time.Duration
	singleWriter   bool
}

// openS3 returns the store at BUCKET/PREFIX.
func openS3(location string, o *S3Options) (Store, error) {
	name, prefix, _ := strings.Cut(location, "/")
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, fmt.Errorf("s3://BUCKET/PREFIX: %w", err)
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}

	endpoint, err := url.Parse(cmp.Or(o.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")))
	isHTTP := err == nil && (endpoint.Scheme == "http" || endpoint.Scheme == "https")
	if !isHTTP {
		return nil, errors.New("name the service with --s3-endpoint or AWS_ENDPOINT_URL, for example https://s3.eu-west-1.amazonaws.com")
	}
	if strings.Trim(endpoint.Path, "/") != "" {
		return nil, fmt.Errorf("the S3 endpoint must not have a path, but has %q; give only %s://%s, and name the bucket in s3://BUCKET/PREFIX",
			endpoint.Path, endpoint.Scheme, endpoint.Host)
	}
	lookup := minio.BucketLookupAuto
	if o.VirtualHosted {
		if net.ParseIP(endpoint.Hostname()) != nil {
			return nil, errors.New("--s3-virtual-hosted needs an endpoint with a host name, because the bucket's name is put in front of it")
		}
		lookup = minio.BucketLookupDNS
	}
	keys, err := credentialsFrom(o.Credentials)
	if err != nil {
		return nil, err
	}

	timeout := cmp.Or(o.Timeout, DefaultTimeout)
	transport, err := newTransport(endpoint.Scheme == "https", timeout)
	if err != nil {
		return nil, err
	}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds:        keys,
		Secure:       endpoint.Scheme == "https",
		Region:       cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), "us-east-1"),
		Transport:    checkedTransport{next: cmp.Or[http.RoundTripper](o.transport, transport)},
		BucketLookup: lookup,
		// The library's own attempts have no timeout each, and do not cover the body of a response.
		MaxRetries: 1,
	})
	if err != nil {
		return nil, fmt.Errorf("--s3-endpoint: %w", err)
	}
	// By default the library turns to Amazon's dual-stack names, which private endpoints do not serve.
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, "dualstack."))

	return &bucket{client: client, name: name, prefix: prefix, timeout: timeout, pause: firstPause, singleWriter: o.SingleWriter}, nil
}

// newTransport returns the library's usual transport, whose limit of a minute for an answer is raised to the timeout. Some limit must remain,
// because the library fetches the credentials of a role without a deadline.
func newTransport(secure bool, timeout time.Duration) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, fmt.Errorf("--s3-endpoint: %w", err)
	}
	transport.ResponseHeaderTimeout = max(transport.ResponseHeaderTimeout, timeout)
	return transport, nil
}

func (b *bucket) String() string { return strings.TrimSuffix("s3://"+b.name+"/"+b.prefix, "/") }

func (b *bucket) Put(ctx context.Context, name string, data []byte) error {
	sum := md5.Sum(data)
	// Several providers refuse the chunked encoding that a signed body would get.
	options := minio.PutObjectOptions{DisableContentSha256: true}
	if !b.singleWriter {
		options.SetMatchETagExcept("*")
	} else if err := b.compare(ctx, name, data); !errors.Is(err, ErrNotFound) {
		return err
	}

	// The HTTP client may still read a body after the request has returned.
	body := bytes.Clone(data)
	var receipt minio.UploadInfo
	err := b.request(ctx, "write", name, func(ctx context.Context) (err error) {
		size := int64(len(body))
		if size > objectBytesMax {
			return errTooLarge
		}
		receipt, err = b.client.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(body), size, base64.StdEncoding.EncodeToString(sum[:]), "", options)
		return err
	})

	response, _ := errors.AsType[minio.ErrorResponse](err)
	unsupported := response.StatusCode == http.StatusNotImplemented || response.Code == "NotImplemented" || response.Code == "InvalidArgument"
	switch {
	case err == nil && receipt.ETag == "": // S3 sends an ETag, so this answer may come from a proxy
		if err = b.compare(ctx, name, data); errors.Is(err, ErrNotFound) {
			return fmt.Errorf("write %s/%s: %w, but confirmed a write that did not happen", b, name, errUnexpected)
		}
	case errors.Is(err, ErrExists): // an attempt whose answer was lost may have written it
		return b.compare(ctx, name, data)
	case unsupported && !b.singleWriter:
		return fmt.Errorf("%w; if the service has no conditional writes, pass --s3-single-writer", err)
	}
	return err
}

// compare returns nil if an object holds data, and ErrExists if it holds something else.
func (b *bucket) compare(ctx context.Context, name string, data []byte) error {
	if present, err := b.Get(ctx, name); err != nil || bytes.Equal(present, data) {
		return err
	}
	return fmt.Errorf("write %s/%s: %w", b, name, ErrExists)
}

func (b *bucket) Size(ctx context.Context, name string) (size int64, err error) {
	err = b.request(ctx, "find", name, func(ctx context.Context) error {
		info, err := b.client.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{})
		size = info.Size
		return err
	})
	if errors.Is(err, ErrNotFound) {
		// The answer to HEAD has no body, so only GET tells a missing object from the error page of a proxy.
		data, err := b.Get(ctx, name)
		return int64(len(data)), err
	}
	return size, err
}

func (b *bucket) Get(ctx context.Context, name string) ([]byte, error) {
	var data bytes.Buffer
	err := b.request(ctx, "read", name, func(ctx context.Context) error {
		body, info, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
		if err != nil {
			return err
		}
		defer body.Close()
		if info.Size > objectBytesMax {
			return errTooLarge
		}

		data.Reset()
		data.Grow(int(info.Size) + bytes.MinRead)
		size, err := data.ReadFrom(io.LimitReader(body, objectBytesMax+1))
		if size > objectBytesMax {
			return errTooLarge
		}
		return err
	})
	return data.Bytes(), err
}

// List reads the listing to its end before it visits a name, because some services do not sort their listings, although S3 does. Any
// page may then hold the smallest name.
func (b *bucket) List(ctx context.Context, dir, after, before string, visit func(string) bool) error {
	prefix := b.prefix + dir + "/"
	var marker string
	if strings.HasPrefix(b.prefix+after, prefix) {
		// A service that does not sort may take the name of an object for a position in its own order, and leave out the greater names
		// before that position. So the marker is a little smaller than after, and names no object.
		marker = b.prefix + after[:len(after)-1]
	}

	var names []string
	usedTokens := map[string]bool{}
	for token, more := "", true; more; {
		usedTokens[token] = true
		var page minio.ListBucketV2Result
		err := b.request(ctx, "list", dir, func(ctx context.Context) (err error) {
			if page, err = b.listPage(ctx, prefix, marker, token); err != nil {
				return err
			}
			return checkPage(&page, prefix, usedTokens)
		})
		if err != nil {
			return err
		}

		for _, object := range page.Contents {
			name := strings.TrimPrefix(object.Key, b.prefix)
			if name > after && (before == "" || name < before) {
				names = append(names, name)
			}
		}
		token = page.NextContinuationToken
		more = page.IsTruncated
	}

	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if !visit(name) {
			break
		}
	}
	return nil
}

// checkPage refuses a page of another listing, and one that would lead the listing in a circle.
func checkPage(page *minio.ListBucketV2Result, prefix string, usedTokens map[string]bool) error {
	if page.IsTruncated && usedTokens[page.NextContinuationToken] {
		return fmt.Errorf("%w, but sent an earlier page of the listing again", errUnexpected)
	}
	for _, object := range page.Contents {
		if !strings.HasPrefix(object.Key, prefix) {
			return fmt.Errorf("%w, but listed %q, which has another prefix", errUnexpected, object.Key)
		}
	}
	return nil
}

// listPage makes one attempt to read the page that a continuation token names, or the first page.
func (b *bucket) listPage(ctx context.Context, prefix, marker, token string) (minio.ListBucketV2Result, error) {
	var page minio.ListBucketV2Result
	if err := ctx.Err(); err != nil {
		return page, err
	}

	// The library's only call that takes a token takes no context, so a request that hangs is left behind.
	done := make(chan error, 1)
	go func() {
		var err error
		page, err = b.client.ListObjectsV2(b.name, prefix, marker, token, "", 0)
		done <- err
	}()

	select {
	case err := <-done:
		return page, err
	case <-ctx.Done():
		return minio.ListBucketV2Result{}, ctx.Err()
	}
}

const (
	// deleteNames is how many objects S3 deletes in one request.
	deleteNames = 1000
	// deleteRequests is how many requests for single objects are under way at a time.
	deleteRequests = 16
)

func (b *bucket) Delete(ctx context.Context, names ...string) error {
	for batch := range slices.Chunk(names, deleteNames) {
		if len(batch) > 1 && b.deleteBatch(ctx, batch) {
			continue
		}

		// Not every service has batches. Single requests are also repeated, and tell what is wrong.
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(deleteRequests)
		for _, name := range batch {
			group.Go(func() error { return b.deleteOne(ctx, name) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// deleteBatch makes one attempt, and reports whether all objects are gone.
func (b *bucket) deleteBatch(ctx context.Context, names []string) bool {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()

	objects := make([]minio.ObjectInfo, len(names))
	for i, name := range names {
		objects[i].Key = b.prefix + name
	}
	results, err := b.client.RemoveObjectsWithIter(ctx, b.name, slices.Values(objects), minio.RemoveObjectsOptions{})
	if err != nil {
		return false
	}

	for result := range results {
		if result.Err != nil {
			return false
		}
	}
	return ctx.Err() == nil
}

func (b *bucket) deleteOne(ctx context.Context, name string) error {
	err := b.request(ctx, "delete", name, func(ctx context.Context) error {
		return b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// request makes attempts until one succeeds or fails for good, with exponential backoff and jitter.
func (b *bucket) request(ctx context.Context, verb, name string, attempt func(context.Context) error) error {
	for made, pause := 1, b.pause; ; made, pause = made+1, 2*pause {
		limited, cancel := context.WithTimeout(ctx, b.timeout)
		err := attempt(limited)
		cancel()
		if err == nil {
			return nil
		}
		if made == attempts || !transient(err) {
			return fmt.Errorf("%s %s/%s: %w", verb, b, name, explain(err))
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
	}
}

// transient reports whether another attempt may succeed.
func transient(err error) bool {
	response := minio.ToErrorResponse(err)
	switch response.StatusCode {
	case 0: // no answer
		return !errors.Is(err, errTooLarge) && !errors.As(err, new(x509.UnknownAuthorityError))
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusConflict: // the last: two conditional writes have met
		return true
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return false
	case http.StatusBadRequest:
		return response.Code == "RequestTimeout" || response.Code == "BadDigest" || response.Code == "IncompleteBody"
	}
	return response.StatusCode >= http.StatusInternalServerError
}

// explain turns an answer of the service into an error of Store, or adds what to do.
func explain(err error) error {
	response := minio.ToErrorResponse(err)
	switch {
	case response.Code == "NoSuchKey":
		return ErrNotFound
	case response.StatusCode == http.StatusPreconditionFailed:
		return ErrExists
	case response.Code == "NoSuchBucket": // also the library's reading of a bare 404
		return fmt.Errorf("create the bucket first, or check --s3-endpoint and whether the service needs --s3-virtual-hosted: %w", err)
	case errors.Is(err, errUnexpected):
		return fmt.Errorf("try again later, or check --s3-endpoint and whether the service needs --s3-virtual-hosted: %w", err)
	case refusesPathStyle(response):
		return fmt.Errorf("the service wants the bucket in the host name; pass --s3-virtual-hosted: %w", err)
	case response.StatusCode == http.StatusInsufficientStorage, strings.Contains(response.Code, "Quota"):
		return fmt.Errorf("the bucket is %w: %w", ErrFull, err)
	case response.Code == "InvalidObjectState":
		return fmt.Errorf("the object is archived; bring it back, and let no lifecycle rule archive this prefix: %w", err)
	case response.Code == "RequestTimeTooSkewed":
		return fmt.Errorf("this machine's clock differs too much from that of the service; set it: %w", err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("name the certificate of a private authority in SSL_CERT_FILE: %w", err)
	case response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("access denied (%s); check the S3 credentials and their permissions: %w", response.Code, err)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no attempt ended within --s3-timeout: %w", err)
	}
	return err
}

// refusesPathStyle recognizes the answers of services that take only virtual-hosted requests. They have no error code in common.
func refusesPathStyle(response minio.ErrorResponse) bool {
	text := strings.ToLower(response.Code + " " + response.Message)
	return slices.ContainsFunc([]string{"pathstyle", "path-style", "path style", "virtualhost", "virtual-host", "virtual host"},
		func(words string) bool { return strings.Contains(text, words) })
}
