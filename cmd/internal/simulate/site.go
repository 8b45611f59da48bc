package simulate

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"weir/sim/explorer"
	"weir/sim/explorer/recording"
)

// readHeaderMax bounds how long a browser may take to ask.
const readHeaderMax = 10 * time.Second

// publish writes the explorer to the folder of the options, or serves it until the process ends. It shows the recording; nil: the lessons.
func publish(o *Options, r *recording.Recording, stdout io.Writer) error {
	code, starter, err := simulator(stdout)
	if err != nil {
		return err
	}
	files := explorer.Site(r)
	files[explorer.SimulatorFile], files[explorer.StarterFile] = code, starter
	if o.Site != "" {
		if err := writeSite(o.Site, files); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "wrote %s; any web server can publish this folder\n", filepath.Join(o.Site, "index.html"))
	}
	if o.Serve == "" {
		return nil
	}
	listener, err := net.Listen("tcp", o.Serve)
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "open http://%s/ in a browser; Ctrl-C stops serving\n", listener.Addr())
	server := http.Server{Handler: siteHandler(files), ReadHeaderTimeout: readHeaderMax}
	return server.Serve(listener)
}

func writeSite(dir string, files map[string][]byte) error {
	err := os.MkdirAll(dir, 0o755)
	for name, data := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
	return err
}

// siteHandler serves the files by their names.
func siteHandler(files map[string][]byte) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/")
		if name == "" {
			name = "index.html"
		}
		data, found := files[name]
		if !found {
			http.NotFound(w, r)
			return
		}
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
	})
}

// simulator returns the simulator for browsers and the script that starts it: those that were installed with this binary, or new ones.
func simulator(stdout io.Writer) (code, starter []byte, err error) {
	if binary, err := os.Executable(); err == nil {
		if code, starter, found := installedSimulator(binary); found {
			return code, starter, nil
		}
	}
	fmt.Fprintln(stdout, "building the simulator for the browser; the first build takes minutes")
	code, starter, err = buildSimulator(stdout)
	if err != nil {
		return nil, nil, fmt.Errorf("the simulator for the browser is not installed (releases have it in site or ../share/weir/site, "+
			"relative to this binary), and it cannot be built: %w", err)
	}
	return code, starter, nil
}

// installedSimulator looks for the site where an archive has it, and where packages and `make install` put it.
func installedSimulator(binary string) (code, starter []byte, found bool) {
	if target, err := filepath.EvalSymlinks(binary); err == nil {
		binary = target
	}
	for _, place := range []string{"site", "../share/weir/site"} {
		dir := filepath.Join(filepath.Dir(binary), filepath.FromSlash(place))
		code, codeErr := os.ReadFile(filepath.Join(dir, explorer.SimulatorFile))
		starter, starterErr := os.ReadFile(filepath.Join(dir, explorer.StarterFile))
		if codeErr == nil && starterErr == nil {
			return code, starter, true
		}
	}
	return nil, nil, false
}

// buildSimulator builds the simulator with all planted bugs for browsers, and returns it, compressed, with the script that starts it.
func buildSimulator(progress io.Writer) (code, starter []byte, err error) {
	root, overlay, err := plantedSource()
	if err != nil {
		return nil, nil, err
	}
	binary := filepath.Join(root, "bin", "simulator.wasm")
	build := exec.Command("go", "build", "-v", "-trimpath", "-ldflags", "-s -w", "-overlay", overlay, "-o", binary,
		"./cmd/internal/simulate/worker")
	build.Dir, build.Env = root, append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
	build.Stderr = progress // with -v, Go names each package that it compiles
	if err := build.Run(); err != nil {
		return nil, nil, fmt.Errorf("go build: %w", err)
	}
	goRoot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, nil, fmt.Errorf("go env: %w", err)
	}
	starter, err = os.ReadFile(filepath.Join(strings.TrimSpace(string(goRoot)), "lib", "wasm", explorer.StarterFile))
	if err != nil {
		return nil, nil, err
	}
	built, err := os.ReadFile(binary)
	if err != nil {
		return nil, nil, err
	}
	var packed bytes.Buffer
	w, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		return nil, nil, err
	}
	_, err = w.Write(built)
	if err = errors.Join(err, w.Close()); err != nil {
		return nil, nil, err
	}
	return packed.Bytes(), starter, nil
}
