package configfile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"weir/node/config/syntax"
)

// formatEntries writes the entries of a block in the language of configuration files, a line for each. They keep their order, because the
// later of two spellings of an option counts.
func formatEntries(block map[string]any) string {
	keys := slices.Sorted(maps.Keys(block))
	slices.SortStableFunc(keys, func(a, b string) int {
		x, y := block[a].(*syntax.Value), block[b].(*syntax.Value)
		return cmp.Or(strings.Compare(x.File, y.File), x.Line-y.Line, x.Column-y.Column)
	})

	var text strings.Builder
	for _, key := range keys {
		quote := `"`
		if strings.Contains(key, quote) { // keys have no escapes
			quote = "'"
		}
		fmt.Fprintf(&text, "%s%s%[1]s: %[3]s\n", quote, key, format(block[key]))
	}
	return text.String()
}

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)

func format(value any) string {
	switch data := value.(*syntax.Value).Data.(type) {
	case map[string]any:
		return "{\n" + formatEntries(data) + "}"
	case []any:
		items := make([]string, len(data))
		for i, item := range data {
			items[i] = format(item)
		}
		return "[" + strings.Join(items, ", ") + "]"
	case string:
		// Double quotes around a secret that looks like a variable would be refused.
		if !strings.ContainsAny(data, "'\r\n") {
			return "'" + data + "'"
		}
		return `"` + escapes.Replace(data) + `"`
	case float64:
		text := strconv.FormatFloat(data, 'f', -1, 64)
		if !strings.Contains(text, ".") {
			text += ".0"
		}
		return text
	case time.Time:
		return data.UTC().Format(time.RFC3339)
	default:
		return fmt.Sprint(data)
	}
}
