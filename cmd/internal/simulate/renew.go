package simulate

import (
	"os"
	"path/filepath"
	"regexp"

	"weir/sim/plants"
)

var checkerLine = regexp.MustCompile(`(?m)^checker: .*$`)

// renewChecker writes the checker that has caught a plant into its file in the checkout.
func renewChecker(p *plants.Plant, checker string) error {
	if checker == p.Checker {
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

	text = checkerLine.ReplaceAllLiteral(text, []byte("checker: "+checker))
	return os.WriteFile(name, text, 0o644)
}
