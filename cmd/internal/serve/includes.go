package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// includePattern matches comments and quoted texts, so that they are skipped, and include directives, whose file name it captures.
var includePattern = regexp.MustCompile(`(?i)(?:#|//).*|"(?:[^"\\]|\\.)*"|'[^']*'|\binclude[ \t]+(?:"([^"]*)"|'([^']*)'|([^\s;}']+))`)

// checkIncludes returns an error if a file includes itself, directly or not: the parser would follow it until the process runs out of
// memory. parents are the files that led here. Files that cannot be read are left for the parser to report.
func checkIncludes(file string, parents []os.FileInfo) error {
	info, err := os.Stat(file)
	if err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return nil
	}
	if slices.ContainsFunc(parents, func(p os.FileInfo) bool { return os.SameFile(p, info) }) {
		return fmt.Errorf("%s includes itself, directly or through other files", file)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	for _, match := range includePattern.FindAllStringSubmatch(string(text), -1) {
		name := match[1] + match[2] + match[3]
		if name == "" {
			continue
		}
		if err := checkIncludes(filepath.Join(filepath.Dir(file), name), append(parents, info)); err != nil {
			return err
		}
	}
	return nil
}
