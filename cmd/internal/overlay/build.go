package overlay

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Overlay is a directory with rewritten files. Its name should begin with an underscore, so that Go does not take it for packages.
type Overlay string

// Write replaces the contents of the directory by the texts, whose keys are the names of the originals.
func (o Overlay) Write(texts map[string]string) error {
	if err := os.RemoveAll(string(o)); err != nil {
		return err
	}
	replacements := map[string]string{}
	for original, text := range texts {
		name := filepath.Join(string(o), original)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
		replacements[original] = name
	}

	list, err := json.Marshal(struct{ Replace map[string]string }{replacements})
	if err != nil {
		return err
	}
	return os.WriteFile(o.List(), list, 0o644)
}

// List returns the value for the flag -overlay of the go command.
func (o Overlay) List() string { return filepath.Join(string(o), "overlay.json") }

// Build compiles a main package with the rewritten files into the named program.
func (o Overlay) Build(main, program string) error {
	output, err := exec.Command("go", "build", "-overlay", o.List(), "-o", program, main).CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build with the files in %s: %w\n%s", o, err, output)
	}
	return nil
}
