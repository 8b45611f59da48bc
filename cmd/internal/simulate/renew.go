package simulate

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"weir/sim/plants"
)

var (
	seedLine    = regexp.MustCompile(`(?m)^seed: .*$`)
	checkerLine = regexp.MustCompile(`(?m)^checker: .*$`)
)

// renewSeed writes the seed and the checker that have caught a plant into its file in the checkout.
func renewSeed(p *plants.Plant, caught *row) error {
	if int64(caught.first) == p.Seed && caught.checker == p.Checker {
		return nil
	}

	root, err := checkout()
	if err != nil {
		return err
	}
	name := filepath.Join(root, "sim", "plants", "catalog", p.Name+".plant")
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}

	text = seedLine.ReplaceAllLiteral(text, fmt.Appendf(nil, "seed: %d", caught.first))
	text = checkerLine.ReplaceAllLiteral(text, []byte("checker: "+caught.checker))
	return os.WriteFile(name, text, 0o644)
}
