// Package textfile decodes the text files that people write, such as configurations, keys, plans and histories. Some editors begin a file
// with a byte order mark, and Windows PowerShell writes UTF-16 for `command > file`.
package textfile

import (
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of a file without its byte order mark. It converts a file that is marked as UTF-16 to UTF-8. The bytes of any
// other file stay as they are, even if they are not valid UTF-8, because they may be a password in Latin-1.
func NewReader(file io.Reader) io.Reader {
	return transform.NewReader(file, unicode.BOMOverride(transform.Nop))
}

// Decode is NewReader for a file in memory.
func Decode(file []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(file))) // invalid UTF-16 is replaced, and causes no error
	return text
}
