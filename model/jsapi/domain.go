package jsapi

import "bytes"

// AppendLocal appends the local form of a domain-qualified subject to dst, and reports whether subject is one. $JS.<domain>.API.X becomes
// $JS.API.X, $JS.<domain>.API.$KV.X becomes $KV.X, and likewise for $OBJ.
func AppendLocal(dst, subject []byte) ([]byte, bool) {
	rest, ok := bytes.CutPrefix(subject, []byte("$JS."))
	if !ok {
		return dst, false
	}
	_, rest, _ = bytes.Cut(rest, []byte("."))
	if rest, ok = bytes.CutPrefix(rest, []byte("API.")); !ok {
		return dst, false
	}
	if !bytes.HasPrefix(rest, []byte("$KV.")) && !bytes.HasPrefix(rest, []byte("$OBJ.")) {
		dst = append(dst, "$JS.API."...)
	}
	return append(dst, rest...), true
}
