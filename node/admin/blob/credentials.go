package blob

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// credentialsFrom returns the credentials for a value of S3Options.Credentials.
func credentialsFrom(source string) (*credentials.Credentials, error) {
	kind, path, _ := strings.Cut(source, ":")
	switch {
	case source == "" || source == "env":
		id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")
		if id == "" || secret == "" {
			return nil, errors.New("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name another source with --s3-credentials")
		}
		return credentials.NewStaticV4(id, secret, os.Getenv("AWS_SESSION_TOKEN")), nil
	case kind == "file":
		keys := credentials.NewFileAWSCredentials(path, "")
		if _, err := keys.GetWithContext(nil); err != nil {
			return nil, errors.New("--s3-credentials: " + profileProblem(err))
		}
		return keys, nil
	case source == "role":
		return credentials.NewIAM(""), nil
	}
	return nil, errors.New("--s3-credentials takes env, file, file:PATH or role")
}

// profileProblem says why a profile has given no credentials. It does not repeat the library's error, which may quote a secret.
func profileProblem(err error) string {
	const process = "the credential_process of the profile "
	exit, failed := errors.AsType[*exec.ExitError](err)
	path, _ := errors.AsType[*os.PathError](err)
	switch text := err.Error(); {
	case failed:
		return fmt.Sprintf("%shas failed with %v; run it yourself to see why", process, exit.ProcessState)
	case isA[*exec.Error](err), path != nil && path.Op == "fork/exec":
		return process + "cannot be started; check its path, and that it is executable"
	case text == "invalid credential process args":
		return process + "needs at least one argument; put /usr/bin/env before it"
	case strings.HasPrefix(text, "profile has partial static credentials"):
		return "the profile has only one of aws_access_key_id and aws_secret_access_key; set both"
	case errors.Unwrap(err) == nil && (isA[*json.SyntaxError](err) || isA[*json.UnmarshalTypeError](err) || isA[*time.ParseError](err)):
		return process + "has not printed credentials in JSON; run it yourself to see its output"
	}
	return "the file cannot be read, or lacks the profile that AWS_PROFILE names, or else [default]"
}

func isA[E error](err error) bool {
	_, is := errors.AsType[E](err)
	return is
}
