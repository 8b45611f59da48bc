//go:build 386 || arm || mips || mipsle

package msgstore

// This package needs an int of 64 bits. The compiler's first error quotes the text.
const _ int = "Weir is 64-bit only: build it for amd64 or arm64"
