// Package configfile reads configuration files, for a server and for tests that run with a part of a server's configuration.
package configfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"weir/disk/textfile"
	"weir/node/config/syntax"
)

// BytesMax bounds a configuration file, and each file that it names. That is room for over 100,000 preloaded accounts.
const BytesMax = 256 << 20

// ReadText reads and decodes a text file, which may be a pipe. It refuses one that could exhaust the memory.
func ReadText(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	tooLarge := fmt.Errorf("%s is too large: a file of the configuration may have at most %d MiB; check that this is the right file",
		file, BytesMax>>20)
	if info, err := f.Stat(); err == nil && info.Size() > BytesMax {
		return nil, tooLarge
	}
	text, err := io.ReadAll(io.LimitReader(f, BytesMax+1)) // a pipe has no size
	if len(text) > BytesMax {
		return nil, tooLarge
	}
	return textfile.Decode(text), err
}

// Parse parses a configuration with the variables of the environment, and calls read for each file that it includes. The name of such a file
// is relative to the including file, even if it begins with a slash, as in nats-server.
func Parse(name, text string, read func(file string) (string, error)) (map[string]any, error) {
	return parse(name, text, read, os.LookupEnv)
}

func parse(name, text string, read func(file string) (string, error), lookupEnv func(string) (string, bool)) (map[string]any, error) {
	include := func(from, name string) (path, text string, err error) {
		path = filepath.Join(filepath.Dir(from), name)
		text, err = read(path)
		return path, text, err
	}
	return syntax.Parse(name, text, syntax.Host{Include: include, LookupEnv: lookupEnv})
}
