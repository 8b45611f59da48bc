package docs

import (
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// codeOrLink matches code, whose brackets must stay, or else a link or a picture with its text and its target.
var codeOrLink = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`|" + `!?\[((?:[^\[\]]|\[\])*)\]\(([^()\s]*[.#/][^()\s]*)\)`)

// ForTerminal returns the text of the page without Markdown links. Each link says instead which command, file or URL has its target.
func (p Page) ForTerminal() string {
	return codeOrLink.ReplaceAllStringFunc(p.Text, func(match string) string {
		if strings.HasPrefix(match, "`") {
			return match
		}
		parts := codeOrLink.FindStringSubmatch(match)
		return p.describeLink(parts[1], parts[2])
	})
}

func (p Page) describeLink(text, target string) string {
	if strings.Contains(target, "://") {
		return text + " (" + target + ")"
	}
	file, _, _ := strings.Cut(target, "#")
	if file == "" {
		return text
	}

	file = path.Join(p.dir, file)
	name := path.Join("docs", file)
	place := name
	if _, err := fs.Stat(pages, file); err == nil && path.Ext(file) == ".md" {
		name = strings.TrimSuffix(path.Base(file), ".md")
		place = "`weir help " + name + "`"
	}
	if strings.Trim(text, "`") == name && (place == name || p.Topic == "index") {
		return text // The text already names the file, or stands in a list of topics.
	}
	return text + " (" + place + ")"
}
