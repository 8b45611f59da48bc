package connect

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"weir/disk/textfile"
)

// In place of a secret or of its file, the nats tool accepts a reference: env://VARIABLE, file://PATH, or data:;base64,CONTENT, which
// `nats context add --embed` writes. It also runs other programs for op:// and nsc://, which Weir refuses. No error of this file
// quotes a secret.

// reference matches the beginning of a reference. Any other text, even with a colon, is a secret itself or the name of a file.
var reference = regexp.MustCompile(`(?i)^(?:(?:env|file|op|nsc)://|data:[^,]*;base64[^,]*,)`)

// IsEmbedded reports whether a value that stands for a file holds the content of that file.
func IsEmbedded(value string) bool { return strings.HasPrefix(strings.ToLower(value), "data:") }

// readSecret returns a password, a token, a JWT or a seed, which is either the value itself or what the value refers to.
func readSecret(value string) (string, error) {
	if !reference.MatchString(value) {
		return value, nil
	}
	text, err := readSource(value)
	return strings.TrimRight(string(text), "\r\n"), err
}

// readSource returns the text of a file, or the text that a reference stands for.
func readSource(value string) ([]byte, error) {
	prefix := reference.FindString(value)
	scheme, _, _ := strings.Cut(strings.ToLower(prefix), ":")
	rest := value[len(prefix):]

	switch {
	case IsEmbedded(value):
		content, err := base64.StdEncoding.DecodeString(rest)
		if err != nil {
			return nil, errors.New("the embedded data is not of the form data:;base64,CONTENT; save the context again")
		}
		return textfile.Decode(content), nil
	case scheme == "env":
		text := os.Getenv(rest)
		if text == "" {
			return nil, fmt.Errorf("the variable %s is empty or not set", printable(rest))
		}
		return []byte(text), nil
	case scheme == "file":
		return readText(expandPath(rest))
	case scheme != "" || strings.Contains(value, "://"):
		return nil, errors.New("only the references env://, file:// and data: are supported; put the secret into a variable or a file")
	}
	return readText(value)
}

// readText reads a text file, which may have a byte order mark.
func readText(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		failure.Path = printable(file)
	}
	return textfile.Decode(text), err
}

// keyMaterial matches several lines, a PEM block, a JWT, or a word as long as an nkey seed.
var keyMaterial = regexp.MustCompile(`\n|-----|^eyJ|[A-Za-z0-9+]{58}`)

// printable returns the name of a file or variable for an error. It hides a secret that was given in place of the name.
func printable(name string) string {
	switch {
	case IsEmbedded(name):
		return "the embedded data"
	case keyMaterial.MatchString(name):
		return "(not shown, because it looks like a secret instead of a name)"
	}
	return name
}
