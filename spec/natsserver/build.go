package natsserver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
)

// Tests change their directory and their environment, so these are read before any test runs.
var (
	startDir, startDirErr = os.Getwd()
	cacheDir, cacheDirErr = os.UserCacheDir()
	startEnvironment      = os.Environ()
)

// launcherSources are the files that decide what the launcher does, relative to its module.
var launcherSources = []string{"go.mod", "launcher/main.go", "../natsserver/natsserver.go", "../jsonfields/jsonfields.go"}

// launcher returns the path of the launcher's binary, and builds it if the cache has none for the current source. WEIR_NATS_LAUNCHER
// names a binary that is already built, for tests that run where there is no Go.
var launcher = sync.OnceValues(func() (string, error) {
	if binary := os.Getenv("WEIR_NATS_LAUNCHER"); binary != "" {
		return binary, nil
	}
	dir, err := moduleDir()
	if err != nil {
		return "", err
	}

	hash := sha256.New()
	fmt.Fprintln(hash, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	for _, name := range launcherSources {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return "", err
		}
		hash.Write(text)
	}

	cache := filepath.Join(cacheDir, "weir")
	if cacheDirErr != nil {
		cache = filepath.Join(dir, "..", "..", "bin", "tools")
	}
	// Windows needs the suffix, and other systems ignore it.
	binary := filepath.Join(cache, fmt.Sprintf("nats-launcher-%x.exe", hash.Sum(nil)[:8]))
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	return binary, build(dir, binary)
})

// build builds the launcher. The tests of several packages may do so at once, so the binary gets its name only when it is complete.
func build(module, binary string) error {
	if err := os.MkdirAll(filepath.Dir(binary), 0o755); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(filepath.Dir(binary), "building-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)

	built := filepath.Join(scratch, filepath.Base(binary))
	if output, err := goCommand(module, "build", "-o", built, "./launcher").CombinedOutput(); err != nil {
		return fmt.Errorf("build nats-server in %s: %w\n%s", module, err, output)
	}

	// Windows does not replace a program that runs, but then another test has just built the same one.
	err = os.Rename(built, binary)
	if _, missing := os.Stat(binary); missing != nil {
		return errors.Join(err, missing)
	}
	return nil
}

// moduleDir returns the directory of the module that requires nats-server.
func moduleDir() (string, error) {
	if startDirErr != nil {
		return "", startDirErr
	}
	for dir := startDir; ; dir = filepath.Dir(dir) {
		module := filepath.Join(dir, "spec", "sidebyside")
		if _, err := os.Stat(filepath.Join(module, "go.mod")); err == nil {
			return module, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("no directory above %s has spec/sidebyside/go.mod; run this test in a checkout of Weir", startDir)
		}
	}
}

func goCommand(module string, args ...string) *exec.Cmd {
	cmd := exec.Command("go", append([]string{"-C", module}, args...)...)
	cmd.Env = startEnvironment
	return cmd
}
